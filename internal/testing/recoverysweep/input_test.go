package recoverysweep

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// interval is the time between two arrivals of input for an account. It is twice the time of a journal's write if a replicated
// write takes 200 ms.
const interval = 1600 * time.Millisecond

var errNoMoreInput = errors.New("the input has ended")

// input is the schedule of the inputs, which are numbered from 1 in each account. They arrive whether or not the service keeps up.
type input struct {
	perArrival   int
	begun, ended chan struct{}
	from, until  time.Time
}

func newInput(perArrival int) *input {
	return &input{perArrival: perArrival, begun: make(chan struct{}), ended: make(chan struct{})}
}

func (in *input) begin() {
	in.from = time.Now()
	close(in.begun)
}

func (in *input) end() {
	in.until = time.Now()
	close(in.ended)
}

// total returns the number of inputs of each account. Call it after end.
func (in *input) total() int { return int(in.until.Sub(in.from)/interval) * in.perArrival }

// await returns nil when input n of an account has arrived. The accounts get their inputs at different times.
func (in *input) await(ctx context.Context, account, n int) error {
	select {
	case <-in.begun:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	const stagger = 37 * time.Millisecond
	arrival := (n-1)/in.perArrival + 1
	due := in.from.Add(time.Duration(arrival)*interval + time.Duration(account+1)*stagger)
	if err := retry.Sleep(ctx, time.Until(due)); err != nil {
		return err
	}
	select {
	case <-in.ended:
		if n > in.total() {
			return errNoMoreInput
		}
	default:
	}
	return nil
}
