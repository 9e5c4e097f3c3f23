package hostile_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// A session that was declared dead never renews, even if a renewal races with the death certificate through another
// coordinator. In half of the races the session expires at that instant, so the two coordinators may disagree about it. In
// the other half it is alive, and the certificate names its sequence number.
func TestRenewalAgainstCertificate(t *testing.T) {
	races, batch := 100, 25
	if testutil.Full() {
		races, batch = 1000, 50
	}
	b := newBed(t)
	if len(b.addresses) != 3 {
		t.Fatal("it needs three coordinators")
	}
	seed := uint64(time.Now().UnixNano())
	rng := rand.New(rand.NewPCG(seed, 3))
	stores := make([]lease.Store, 0, len(b.addresses)) // by coordinator
	for i := range b.addresses {
		var err error
		session := b.connect(t, nil, func(c *gocql.ClusterConfig) {
			only := c.Hosts[i]
			c.Hosts, c.HostFilter = []string{only}, gocql.WhiteListHostFilter(only)
		})
		store, err := cassandra.NewStore(session, b.single)
		if err != nil {
			t.Fatal(err)
		}
		stores = append(stores, store)
	}
	var mu sync.Mutex
	counts := map[string]map[string]int{"expiring": {}, "living": {}}
	began := time.Now()
	for done := 0; done < races; {
		var work sync.WaitGroup
		for range batch {
			r := &race{bed: b, stores: stores, renewer: rng.IntN(len(stores)), living: done%2 == 1, crowd: done%4 >= 2}
			r.killer = (r.renewer + 1 + rng.IntN(len(stores)-1)) % len(stores)
			r.renewAt = -time.Duration(rng.Int64N(int64(15 * time.Millisecond)))
			r.killAt = time.Duration(rng.Int64N(int64(12*time.Millisecond))) - 2*time.Millisecond
			if r.living { // either may be first
				r.renewAt = -time.Duration(rng.Int64N(int64(6 * time.Millisecond)))
				r.killAt = -time.Duration(rng.Int64N(int64(6 * time.Millisecond)))
			}
			done++
			work.Go(func() {
				outcome, err := r.run(t.Context())
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					t.Errorf("renewed through %d at %v, killed through %d at %v, living %v, crowd %v: %v", r.renewer, r.renewAt, r.killer, r.killAt, r.living, r.crowd, err)
					outcome = "wrong"
				}
				counts[map[bool]string{false: "expiring", true: "living"}[r.living]][outcome]++
			})
		}
		work.Wait()
	}
	testutil.Figure(t, "seed %d; %d races over two or three coordinators in %v: of a session that expires: %v; of one that lives: %v; a dead session renewed: %d times",
		seed, races, time.Since(began).Round(time.Second), counts["expiring"], counts["living"], counts["expiring"]["wrong"]+counts["living"]["wrong"])
}

type race struct {
	*bed
	stores          []lease.Store
	renewer, killer int
	living          bool
	crowd           bool          // another copy of the renewal comes through a third coordinator
	renewAt, killAt time.Duration // from the instant at which the session expires, or from a moment in its life
}

// ttl of the sessions that expire, in seconds.
const ttl = 2

// settled repeats a change through one coordinator until its outcome is known, as
// far as that is possible by asking again: unknown is what the first answers were.
func settled(ctx context.Context, change func(context.Context) lease.Result[lease.Session]) (last lease.Result[lease.Session], unknowns int) {
	for ctx.Err() == nil {
		try, cancel := context.WithTimeout(ctx, 2*time.Second)
		last = change(try)
		cancel()
		if last.Err == nil {
			return last, unknowns
		}
		unknowns++
	}
	return last, unknowns
}

func (r *race) run(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := lease.Session{ID: lease.NewID(), Owner: "racer#1", TTL: ttl * time.Second, Found: true}
	if r.living { // however slow the machine is
		s.TTL = time.Minute
	}
	var at time.Time // the instant of the race
	for {
		// Servers count in whole seconds of their clocks, which are this machine's:
		// the renewal's coordinator is to begin before the row has expired, and the
		// certificate's after that.
		at = time.Unix(time.Now().Unix()+ttl, 0)
		if o := r.stores[r.renewer].Open(ctx, s); o.Outcome == ownership.Applied {
			break
		} else if ctx.Err() != nil {
			return "", fmt.Errorf("opening: %w", o.Err)
		}
		s.ID = lease.NewID() // of an unknown outcome
	}
	var expect *int64
	if r.living {
		expect, at = new(int64), time.Now().Add(10*time.Millisecond)
	}
	renew := func(ctx context.Context, seq int64, through int) lease.Result[lease.Session] {
		again := s
		again.Seq, again.TTL = seq, time.Minute
		return r.stores[through].Renew(ctx, again, seq-1, lease.ID{})
	}
	var renewed, copied, killed lease.Result[lease.Session]
	var unknowns [2]int
	var both sync.WaitGroup
	both.Go(func() {
		time.Sleep(time.Until(at.Add(r.renewAt)))
		renewed, unknowns[0] = settled(ctx, func(ctx context.Context) lease.Result[lease.Session] { return renew(ctx, 1, r.renewer) })
	})
	if r.crowd {
		both.Go(func() {
			time.Sleep(time.Until(at.Add(r.renewAt)))
			third := 3 - r.renewer - r.killer
			copied, _ = settled(ctx, func(ctx context.Context) lease.Result[lease.Session] { return renew(ctx, 1, third) })
		})
	}
	both.Go(func() {
		time.Sleep(time.Until(at.Add(r.killAt)))
		killed, unknowns[1] = settled(ctx, func(ctx context.Context) lease.Result[lease.Session] {
			return r.stores[r.killer].Kill(ctx, s.ID, expect, 0)
		})
	})
	both.Wait()
	if ctx.Err() != nil {
		return "", fmt.Errorf("%w: %w", errHang, errors.Join(renewed.Err, killed.Err))
	}
	// A copy of either may still be under way where an answer was unknown; whatever
	// is dead now stays dead through renewals by every coordinator.
	row, err := r.readSession(ctx, r.single, s.ID.String())
	if err != nil {
		return "", err
	}
	applied := renewed.Outcome == ownership.Applied || copied.Outcome == ownership.Applied
	dead := killed.Outcome == ownership.Applied || row.dead
	if dead {
		if applied { // the renewed row would live for a minute
			return "", fmt.Errorf("both were applied: renewal %+v, certificate %+v, the table says %+v", renewed, killed, row)
		}
		for through := range r.stores {
			for seq := range int64(3) {
				if again, _ := settled(ctx, func(ctx context.Context) lease.Result[lease.Session] { return renew(ctx, seq, through) }); again.Outcome == ownership.Applied {
					return "", fmt.Errorf("a dead session renewed to %d", seq)
				}
			}
		}
		if row, err = r.readSession(ctx, r.single, s.ID.String()); err != nil {
			return "", err
		}
		if !row.dead || row.seq != -1 {
			return "", fmt.Errorf("dead (renewal %+v, certificate %+v), and then the table says %+v", renewed, killed, row)
		}
		return "killed", nil
	}
	switch {
	case row.alive() && row.seq == 1:
		return "renewed", nil
	case !row.found && !r.living:
		return "neither: it expired between the two", nil
	case row.alive() && row.seq == 0 && unknowns[0]+unknowns[1] > 0:
		return "neither, both unknown", nil
	}
	return "", fmt.Errorf("renewal %+v, certificate %+v, the table says %+v", renewed, killed, row)
}
