package faults

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The requests for advisory records, such as the tickets of waiters. They run in the background of other calls, so
// observers do not see them, and only [Store.Cut] and a [Fault] that names their Op make them fail.
const (
	OpPutHint Op = "put hint"
	OpHints   Op = "hints"
)

func (op Op) isHint() bool { return op == OpPutHint || op == OpHints }

// HintCounts returns how many requests of the kinds OpPutHint and OpHints this client has started.
func (s *Store) HintCounts() map[Op]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return map[Op]int{OpPutHint: s.counts[OpPutHint], OpHints: s.counts[OpHints]}
}

// HintStore implements [hint.Provider].
func (i internals) HintStore() hint.Store {
	inner := hint.Of(i.s.inner)
	if inner == nil {
		return nil
	}
	return hints{client: i.s, inner: inner}
}

type hints struct {
	client *Store
	inner  hint.Store
}

func (h hints) PutHint(ctx context.Context, value hint.Hint) error {
	return change(ctx, h.client, Request{Op: OpPutHint}, func(ctx context.Context) lease.Result[struct{}] {
		if err := h.inner.PutHint(ctx, value); err != nil {
			return lease.Unknown[struct{}](err)
		}
		return lease.Applied[struct{}]()
	}).Err
}

func (h hints) Hints(ctx context.Context, scope string) (map[string]string, error) {
	return read(ctx, h.client, Request{Op: OpHints}, func(ctx context.Context) (map[string]string, error) {
		return h.inner.Hints(ctx, scope)
	})
}
