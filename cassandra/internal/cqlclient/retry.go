package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// SchemaTimeout bounds one schema change.
const SchemaTimeout = 30 * time.Second

// Attempts is how often an administrative request is sent. The host policy moves on from a node that fails.
const Attempts = 3

func NewBackoff() retry.Backoff { return retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second} }

// Retry repeats an idempotent request up to Attempts times, unless its error is permanent. An answer that asks for a later attempt
// does not count: Retry waits up to SchemaTimeout for an overloaded node, and for a replica to receive a schema change.
func Retry(ctx context.Context, send func(context.Context) error) error {
	patience, cancel := context.WithTimeout(ctx, SchemaTimeout)
	defer cancel()
	backoff := NewBackoff()
	for failures := 0; ; {
		err := send(AfterFailures(ctx, failures))
		switch {
		case err == nil, ctx.Err() != nil,
			OutcomeOf(err) == ownership.NotApplied && healthAfter(err) == hostOK && !errors.Is(err, gocql.ErrNoConnections):
			return err
		case IsOverloaded(err), CauseOf(err) == CauseReplicaSchema:
			if backoff.Wait(patience) == nil {
				continue
			}
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", ContextError(ctx), err)
			}
			return err
		case failures == Attempts-1:
			return err
		default:
			failures++
		}
	}
}

// maxIn is the longest IN list sent. It is the usual value of in_select_cartesian_product_fail_threshold.
const maxIn = 25

// InChunks calls read with consecutive chunks of keys, each short enough for an IN list. It halves the chunks if the
// server has a stricter guardrail.
func InChunks[K any](keys []K, read func([]K) error) error {
	for size := maxIn; len(keys) > 0; {
		n := min(size, len(keys))
		switch err := read(keys[:n]); {
		case err == nil:
			keys = keys[n:]
		case n > 1 && strings.Contains(err.Error(), "cartesian"):
			size = n / 2
		default:
			return err
		}
	}
	return nil
}
