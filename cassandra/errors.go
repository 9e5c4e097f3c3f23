package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// ErrStatement marks an error caused by the statements of a call, their values, their size or the partition key. The
// same call would fail again, while other calls can succeed. Every such error also matches [ownership.ErrInvalid].
// Outages, missing permissions, a missing table and a node with an outdated schema never match ErrStatement.
var ErrStatement = cqlerror.ErrStatement

// ErrStatementText marks an [ErrStatement] that the program causes, not its data: a syntax error, a name that the schema
// lacks, a form of statement that is refused, or a Go type that its column can never take. The program or the schema must
// change.
var ErrStatementText = cqlerror.ErrStatementText

// ErrTombstones means that the server refuses to check the fence, because too many deleted or expired cells precede the
// partition's first live row. A table with the columns of [AddOperationColumns] is checked without reading them.
var ErrTombstones = errors.New("the partition starts with more tombstones than tombstone_failure_threshold allows; " +
	"run the statement of AddOperationColumns, or repair the table and lower its gc_grace_seconds so that they can be purged")

// explain converts the error of one request on the fenced table. ctx is the caller's context: a request timeout must
// not look like its deadline.
func (f *Fence) explain(ctx context.Context, err error) error {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fmt.Errorf("%w within FenceConfig.RequestTimeout = %v", cqlclient.ErrNoAnswer, f.cfg.RequestTimeout)
	}
	if cqlclient.CauseOf(err) == cqlclient.CauseTombstones {
		return fmt.Errorf("%w: %w", ErrTombstones, err)
	}
	return binder.Explain(err)
}

var (
	// ErrCondition means that the token was valid, but an IF condition in the caller's statements was false.
	ErrCondition = cqlerror.ErrCondition
	// ErrRival means that another Writer has written to the partition under the same token. This Writer is unusable.
	// If the other one has the same tenure, take over again. Otherwise this Writer's tenure has ended.
	ErrRival = writeguard.Unusable(errors.New("another writer uses the same token; take over again, and share one Writer"))
	// ErrFenceGone means that TRUNCATE, a recreated table, an unfenced partition delete or a restored backup removed the
	// fence, or that a crash of the servers lost its latest writes. Take over again.
	ErrFenceGone = writeguard.Unusable(errors.New("the fence of the partition is gone, or has lost writes; take over again"))
)

func checkContext(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	return nil
}

func formatKey(key []any) string {
	parts := make([]string, len(key))
	for i, k := range key {
		parts[i] = formatValue(k)
	}
	return "(" + strings.Join(parts, ", ") + ")"
}

// formatValue truncates a value for an error. A precision on %v would pad numbers instead.
func formatValue(v any) string { return fmt.Sprintf("%.60s", fmt.Sprint(v)) }

// joinContextError adds an error for a nil ctx to other validation errors.
func joinContextError(ctx context.Context, errs error) error {
	if ctx == nil {
		return errors.Join(ctxutil.ErrNil, errs)
	}
	return errs
}

// unknownError reports an outcome that was still unknown when waiting ended.
func unknownError(cause, ended error) error {
	return fmt.Errorf("%w: %w", ownership.ErrUnknown, withCause(ended, cause))
}

// withCause adds the last failure to the reason why waiting ended. It returns nil if reason is nil.
func withCause(reason, last error) error {
	if reason == nil || last == nil || errors.Is(reason, last) {
		return reason
	}
	return fmt.Errorf("%w: %w", reason, last)
}

// markRecoverable marks the errors of takeovers and writes that an operator's repair or a new takeover can end.
func markRecoverable(err error) error {
	if errors.Is(err, ErrStatement) {
		return err
	}
	switch cqlclient.CauseOf(err) {
	case cqlclient.CauseDenied, cqlclient.CauseMissingTable, cqlclient.CauseUnknownName, cqlclient.CauseTombstones,
		cqlclient.CauseServerFailure, cqlclient.CauseReplicaSchema:
		return ownership.Recoverable(err)
	}
	if _, blocked := errors.AsType[*BlockedError](err); blocked || errors.Is(err, ErrFenceGone) {
		return ownership.Recoverable(err)
	}
	return err
}
