package lease

import (
	"context"

	"github.com/tenure-go/tenure/ownership"
)

// maintainer is a [Store] with periodic work.
type maintainer interface {
	Maintain(ctx context.Context) error
}

// maintain calls the store's Maintain every AuditEvery while the session lasts.
func (s *session) maintain(store maintainer) {
	for failures := 0; s.sleep(s.o.cfg.AuditEvery); {
		err := store.Maintain(s.o.closing)
		if err == nil || s.o.closing.Err() != nil {
			failures = 0
			continue
		}
		failures++
		e := ownership.TroubleEvent{Owner: s.o.owner, Attempt: failures, Err: err}
		ownership.Each(s.o.hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
	}
}
