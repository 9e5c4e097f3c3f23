package writeguard

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Operation identifies a write that can be repeated safely. It is zero for a write without an operation id.
type Operation struct {
	Writer any // A pointer. Ids are unique only within one fence.
	ID     string
}

// doubtError leads Settle to a doubt. The context cannot, because the request's own has often ended by then.
type doubtError struct {
	error
	doubt *doubt
}

func (e *doubtError) Unwrap() error { return e.error }

// Write calls write under the guard of the request in ctx, if there is one. ctx may be nil. It reports a success or a timeout to
// package storewatch.
func Write(ctx context.Context, operation Operation, write func() (fence.Verdict, error)) (fence.Verdict, error) {
	if ctx == nil {
		return write()
	}
	alive := !wake.IsClosed(ctx.Done())
	verdict, err := guardWrite(ctx, operation, write)
	if err == nil {
		storewatch.Answered(ctx)
		storewatch.MonitorOf(ctx).Succeeded()
	} else if alive && ctx.Err() != nil { // The caller's timeout has come before the fence's own.
		storewatch.Unanswered(ctx)
	}
	return verdict, err
}

func guardWrite(ctx context.Context, operation Operation, write func() (fence.Verdict, error)) (fence.Verdict, error) {
	r, ok := ctx.Value(requestKey{}).(*Request)
	if !ok {
		return write()
	}
	if err := r.admit(ctx); err != nil {
		return fence.NotApplied, err
	}
	verdict, err := write()
	switch {
	case NeedsReload(err):
		err = &doubtError{err, r.addDoubt(operation)}
	case err == nil && operation.ID != "":
		r.removeDoubts(func(d *doubt) bool { return d.operation == operation })
	}
	return verdict, err
}

// Settled takes the argument and the results of a writer's Settle, and returns the error for its caller.
func Settled(failure error, verdict fence.Verdict, err error) error {
	failed, ok := errors.AsType[*doubtError](failure)
	if !ok {
		return err
	}
	if verdict == fence.Unknown || NeedsReload(err) {
		return &doubtError{err, failed.doubt} // The caller may pass this error to the next Settle.
	}
	failed.doubt.request.removeDoubts(func(d *doubt) bool { return d == failed.doubt })
	return err
}
