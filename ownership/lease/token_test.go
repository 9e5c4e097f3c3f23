package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// timedStore has tokens that follow a clock which is offset from the real one.
type timedStore struct {
	monotonicStore
	offset time.Duration
}

func (s timedStore) TokenTime(context.Context, string) (time.Time, error) {
	return time.Now().Add(s.offset), nil
}

func withClock(offset time.Duration) func(*lease.Config) {
	return func(c *lease.Config) { c.Store = timedStore{monotonicStore{c.Store}, offset} }
}

func TestTokensFollowTheTime(t *testing.T) {
	scenario(t, func(w *world) {
		if got := w.process("counting").acquire("a").Token(); got != 1 {
			t.Errorf("a store without a time starts at token %d, want 1", got)
		}
		want := ownership.Token(time.Now().UnixMicro() + 1)
		if got := w.process("timed", withClock(0)).acquire("b").Token(); got != want {
			t.Errorf("got token %d, want %d", got, want)
		}
	})
}

func TestNoClockLowersAToken(t *testing.T) {
	const year = 365 * 24 * time.Hour
	scenario(t, func(w *world) {
		var last ownership.Token
		for _, offset := range []time.Duration{0, 0, -time.Second, year, 0, -100 * year} {
			tenure := w.process(offset.String(), withClock(offset)).try("a")
			if tenure.Token() <= last {
				t.Errorf("with a clock offset of %v, token %d follows %d", offset, tenure.Token(), last)
			}
			last = tenure.Token()
			testutil.Must(t, tenure.Release(w.Context()))
		}
	})
}

// interceptedClaim replaces the first claim.
type interceptedClaim struct {
	lease.Store
	instead func(context.Context, lease.Claim)
}

func (s *interceptedClaim) Claim(ctx context.Context, c lease.Claim) lease.Result[lease.Bucket] {
	instead := s.instead
	if instead == nil {
		return s.Store.Claim(ctx, c)
	}
	s.instead = nil
	instead(ctx, c)
	return lease.Unknown[lease.Bucket](errContention)
}

// A linearizable read would contend with the winner, whose token can be below or above the one that the loser has asked for.
func TestLoserOfAnElectionNeedsOnlyPlainReads(t *testing.T) {
	for _, offset := range []time.Duration{-time.Second, 0, time.Second} {
		scenario(t, func(w *world) {
			winner := w.process("winner", withClock(offset))
			lost := &interceptedClaim{instead: func(context.Context, lease.Claim) { winner.try("a") }}
			loser := w.process("loser", func(c *lease.Config) { lost.Store, c.Store = c.Store, lost }, withClock(0))
			_, err := loser.TryAcquire(w.Context(), "a")
			if n := loser.count(memory.OpGrants); n != 0 || !errors.Is(err, ownership.ErrHeld) {
				t.Errorf("with a winner's clock offset of %v, the loser sent %d linearizable reads, and got %v", offset, n, err)
			}
		})
	}
}

// The claim is applied, its process is cut off until the session has expired, and a rival takes the grant over.
func TestSuccessorDoesNotDenyAnAppliedClaim(t *testing.T) {
	scenario(t, func(w *world) {
		successor := w.process("successor", withClock(0))
		late := &interceptedClaim{}
		var outcomes claimOutcomes
		p := w.process("p", func(c *lease.Config) {
			late.Store, c.Store = c.Store, withoutRenewals{late}
			c.Timing.Grace = time.Hour
			c.Hooks = append(c.Hooks, &outcomes)
		}, withClock(0))
		late.instead = func(ctx context.Context, c lease.Claim) {
			late.Store.Claim(ctx, c)
			successor.acquire("a")
		}
		_, err := p.TryAcquire(w.within(time.Minute), "a")
		if err == nil || len(outcomes) != 1 || outcomes[0] != ownership.Unknown {
			t.Errorf("the claim's outcomes are %v, with the error %v; want one that is unknown", outcomes, err)
		}
	})
}

type withoutRenewals struct{ lease.Store }

func (withoutRenewals) Renew(context.Context, lease.Session, int64, lease.ID) lease.Result[lease.Session] {
	return lease.NotSent[lease.Session](errContention)
}

type claimOutcomes []ownership.Outcome

func (o *claimOutcomes) OnClaim(e ownership.ClaimEvent) { *o = append(*o, e.Outcome) }
