package lease

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// maintainer is a [Store] with periodic work.
type maintainer interface {
	Maintain(ctx context.Context) error
}

// maintain calls the store's Maintain every AuditEvery while the session lasts.
func (s *session) maintain(store maintainer) {
	var retries hookutil.Retries
	for failures := 0; s.sleep(s.o.cfg.AuditEvery); {
		err := store.Maintain(s.o.closing)
		if err == nil {
			retries.Succeeded(s.o.hooks)
		}
		if err == nil || s.o.closing.Err() != nil {
			failures = 0
			continue
		}
		failures++
		e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Owner: s.o.owner, Attempt: failures, Err: err}
		retries.Failed(s.o.hooks, e)
	}
}
