// Package shardtest is the conformance suite that every shard backend passes.
package shardtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Open returns the backend of one simulated process. All results share their servers.
type Open func(owner string, hooks ownership.Hooks) shard.Backend

// Run runs the suite. For each case, setup prepares servers and calls test; it may do so in a synctest bubble.
func Run(t *testing.T, setup func(t *testing.T, test func(*testing.T, Open))) {
	for name, test := range map[string]func(*env){
		"Balance": balance, "Routing": routing, "FailingWork": failingWork, "CommitDuringMove": commitDuringMove, "WrongSize": wrongSize,
		"RequestsWaitForState": requestsWaitForState, "DrainOutlastsRoutes": drainOutlastsRoutes, "DrainErrors": drainErrors,
		"RouterWaitsForItsSet": routerWaitsForItsSet, "Statuses": statuses, "OperatorRequests": operatorRequests,
		"BriefFailure": briefFailure, "OutageEverywhere": outageEverywhere,
		"SlowFlushesMeetTheDeadline": slowFlushesMeetTheDeadline, "StreamsEndWithTheMove": streamsEndWithTheMove,
		"HungRequestLeavesTimeToFlush": hungRequestLeavesTimeToFlush, "LastMemberRefusesRequests": lastMemberRefusesRequests,
		"SilentStorageMovesTheShards": silentStorageMovesTheShards,
	} {
		t.Run(name, func(t *testing.T) {
			setup(t, func(t *testing.T, open Open) {
				test(&env{T: t, open: open, set: "set-" + rand.Text()[:8], ledger: NewLedger(t)})
			})
		})
	}
}

const size = 12

type env struct {
	*testing.T
	open   Open
	set    string
	ledger *Ledger
}

func (e *env) join(owner string, work shard.Work, hooks ...ownership.Hook) *shard.Member {
	e.Helper()
	ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
	defer cancel() // must not end the membership
	m, err := shard.Join(ctx, e.open(owner, hooks), shard.Config{Name: e.set, Size: size, Address: owner + ":80"}, work)
	testutil.Must(e, err)
	e.Cleanup(func() { testutil.Must(e, m.Close(context.Background())) })
	return m
}

func (e *env) drain(m *shard.Member) error {
	ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
	defer cancel()
	return m.Drain(ctx)
}

func (e *env) await(what string, ok func() bool) {
	e.Helper()
	testutil.Await(e, 90*time.Second, func() error {
		if !ok() {
			return fmt.Errorf("waiting for %s; running: %v", what, e.ledger.Counts())
		}
		return nil
	})
}

// awaitEven waits until exactly these owners run equal shares.
func (e *env) awaitEven(owners ...string) {
	e.Helper()
	want := map[string]int{}
	for _, owner := range owners {
		want[owner] = size / len(owners)
	}
	e.await(fmt.Sprint(want), func() bool { return maps.Equal(e.ledger.Counts(), want) })
}

func balance(e *env) {
	a := e.join("a", e.ledger.Work)
	e.awaitEven("a")
	b := e.join("b", e.ledger.Work)
	e.awaitEven("a", "b")
	c := e.join("c", e.ledger.Work)
	e.awaitEven("a", "b", "c")
	testutil.Must(e, e.drain(a))
	if n := e.ledger.Counts()["a"]; n != 0 {
		e.Errorf("%d shards run after Drain", n)
	}
	e.awaitEven("b", "c")
	testutil.Must(e, b.Close(e.Context()))
	e.awaitEven("c")
	if got, want := e.ledger.Grants(), 12+6+4+4+6; got != want {
		e.Errorf("%d grants, want the minimum of %d", got, want)
	}
	testutil.Must(e, e.drain(c)) // the last member has no receiver
	e.awaitEven()
}

func routing(e *env) {
	a, b := e.join("a", e.ledger.Work), e.join("b", e.ledger.Work)
	e.awaitEven("a", "b")
	router, err := shard.NewRouter(e.Context(), e.open("", nil), e.set)
	testutil.Must(e, err)
	defer router.Close(e.Context())
	awaitRoutes := func(routers ...*shard.Router) {
		e.Helper()
		for _, r := range routers {
			for s := range size {
				e.await(fmt.Sprint("the route of shard ", s), func() bool {
					route, ok := r.Lookup(s)
					if t := e.ledger.Running(s); t != nil {
						return ok && route == shard.Route{Owner: t.Owner(), Address: t.Owner().Name + ":80", Token: t.Token()}
					}
					return !ok
				})
			}
		}
	}
	awaitRoutes(router, &a.Router, &b.Router)
	e.await("the member list", func() bool {
		list := router.Members()
		return len(list) == 2 && slices.Contains(list, shard.MemberInfo{Owner: a.Owner(), Address: "a:80", Shards: 6, Target: 6})
	})
	for s := range size {
		var got *ownership.Tenure
		err := a.Do(e.Context(), s, func(_ context.Context, t *ownership.Tenure) error { got = t; return nil })
		other, refused := errors.AsType[*shard.NotOwnerError](err)
		if want := e.ledger.Running(s); want.Owner() == a.Owner() {
			if err != nil || got != want {
				e.Errorf("Do on owned shard %d: %v", s, err)
			}
		} else if got != nil || !refused || other.Owner != b.Owner() || !strings.Contains(err.Error(), "b:80") {
			e.Errorf("Do on b's shard %d: %v", s, err)
		}
	}
	testutil.Must(e, e.drain(a))
	e.awaitEven("b")
	awaitRoutes(router, &a.Router)
	testutil.Must(e, b.Close(e.Context()))
	awaitRoutes(router)
}

type troubleHook func(ownership.TroubleEvent)

func (h troubleHook) OnTrouble(e ownership.TroubleEvent) { h(e) }

func failingWork(e *env) {
	var calls [size]atomic.Int32
	var reports atomic.Int32
	e.join("a", func(ctx context.Context, s int, t *ownership.Tenure) error {
		if calls[s].Add(1) <= 2 {
			switch s {
			case 0:
				return errors.New("the work failed")
			case 1:
				panic("boom")
			case 2:
				runtime.Goexit()
			}
		}
		return e.ledger.Work(ctx, s, t)
	}, troubleHook(func(event ownership.TroubleEvent) {
		if strings.HasPrefix(event.Err.Error(), "the work") {
			reports.Add(1)
		}
	}))
	e.awaitEven("a")
	if reports.Load() != 6 || calls[3].Load() != 1 {
		e.Errorf("%d failures reported, want 6; a healthy shard started %d times", reports.Load(), calls[3].Load())
	}
}

// A move waits for the work and for a request in progress, and both can still commit.
func commitDuringMove(e *env) {
	finish := func(t *ownership.Tenure, d time.Duration) {
		time.Sleep(d)
		if err := t.CanCommit(); err != nil {
			e.Errorf("cannot commit during a planned stop: %v", err)
		}
	}
	work := func(ctx context.Context, s int, t *ownership.Tenure) error {
		defer finish(t, 50*time.Millisecond)
		return e.ledger.Work(ctx, s, t)
	}
	a := e.join("a", work)
	e.awaitEven("a")
	drained := make(chan error, 1)
	testutil.Must(e, a.Do(e.Context(), 0, func(ctx context.Context, t *ownership.Tenure) error {
		go func() { drained <- e.drain(a) }()
		e.awaitEven()
		finish(t, 200*time.Millisecond)
		return ctx.Err()
	}))
	testutil.Must(e, <-drained)
	e.join("b", work)
	e.awaitEven("b")
	e.join("c", work)
	e.awaitEven("b", "c")
}

func wrongSize(e *env) {
	if _, err := shard.NewRouter(e.Context(), e.open("", nil), e.set); !errors.Is(err, ownership.ErrInvalid) || !errors.Is(err, shard.ErrNoSet) {
		e.Errorf("NewRouter of a missing set: %v", err)
	}
	a := e.join("a", e.ledger.Work)
	e.awaitEven("a")
	for _, n := range []int{size - 1, size + 1} {
		_, err := shard.Join(e.Context(), e.open("b", nil), shard.Config{Name: e.set, Size: n}, e.ledger.Work)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), fmt.Sprintf("Size is %d: it must be %d", n, size)) {
			e.Errorf("Join with size %d: %v", n, err)
		}
	}
	e.await("one member", func() bool { return len(a.Members()) == 1 })
	if e.ledger.Grants() != size {
		e.Errorf("%d grants, want %d", e.ledger.Grants(), size)
	}
}
