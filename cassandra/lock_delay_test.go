package cassandra

import (
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func TestLockDelayAcrossShortLivedProcesses(t *testing.T) {
	for _, olderCertificate := range []bool{false, true} {
		withSchema(t, func(s *fixture) {
			ctx, cfg, crashed := s.Context(), testConfig(), lease.NewID()
			cfg.LockDelay = 30 * time.Second
			store, err := NewStore(s.session, cfg)
			s.succeed(err)
			s.succeed(store.Claim(ctx, lease.Claim{Bucket: "job", Next: 1, Session: crashed, Attempt: lease.NewID(), Owner: "crashed", Rows: []lease.ClaimRow{{Resource: "job"}}}).Err)
			if olderCertificate {
				execute(s.T, s.session, "UPDATE app.tenure_session USING TTL 86400 SET seq = -1, dead = true, ttl = 0 WHERE id = "+crashed.String()+" IF seq = null")
			}
			for _, want := range []error{ownership.ErrHeld, ownership.ErrHeld, nil} {
				own, err := New(ctx, s.session, cfg)
				s.succeed(err)
				held, err := own.TryAcquire(ctx, "job")
				if !errors.Is(err, want) {
					s.Errorf("got %v, want %v", err, want)
				}
				if err == nil {
					s.succeed(held.Release(ctx))
				}
				s.succeed(own.Close(ctx))
				time.Sleep(cfg.LockDelay - time.Second)
			}
		})
	}
}
