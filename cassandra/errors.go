package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tenure-go/tenure/ownership"
)

// ErrStatement marks an error caused by the statements of a call, their values, their size or the partition key. The
// same call would fail again, while other calls can succeed. Every such error also matches [ownership.ErrInvalid].
// Outages, missing permissions, a missing table and a node with an outdated schema never match ErrStatement.
var ErrStatement = errors.New("invalid statement or value")

// statementError marks an error as [ErrStatement].
type statementError struct{ err error }

func (e *statementError) Error() string { return truncate(e.err.Error(), maxErrorBytes) }
func (e *statementError) Unwrap() error { return e.err }
func (e *statementError) Is(target error) bool {
	return target == ErrStatement || target == ownership.ErrInvalid
}

// maxErrorBytes bounds the text of one statement's error. The driver and the server quote values in full.
const maxErrorBytes = 450

// truncate cuts the middle out of a long text, because errors name the cause first and the remedy last.
func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit/2]+"…"+s[len(s)-limit/2:], "")
}

// ErrTombstones means that the server refuses to check the fence, because too many deleted or expired cells precede the
// partition's first live row. Retrying does not help until they are purged.
var ErrTombstones = errors.New("the partition starts with more tombstones than tombstone_failure_threshold allows; " +
	"repair the table and lower its gc_grace_seconds so that they can be purged, or raise the threshold")

// explain converts the error of one request on the fenced table. ctx is the caller's context: a request timeout must
// not look like its deadline.
func (f *Fence) explain(ctx context.Context, err error) error {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fmt.Errorf("no answer within FenceConfig.RequestTimeout = %v", f.cfg.RequestTimeout)
	}
	switch causeOf(err) {
	case causeStatement:
		return &statementError{err}
	case causeMissingTable, causeUnknownName:
		return &inputError{fmt.Errorf("%w; check the table's schema and that all nodes agree on it", err)}
	case causeTombstones:
		return fmt.Errorf("%w: %w", ErrTombstones, err)
	}
	return explain(err)
}
