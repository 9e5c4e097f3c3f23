package shardtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (e *env) router() *shard.Router {
	e.Helper()
	router, err := shard.NewRouter(e.Context(), e.open("", nil), e.set)
	testutil.Must(e, err)
	e.Cleanup(func() { testutil.Must(e, router.Close(context.Background())) })
	return router
}

// awaitStates waits until the first shards have the given states, and the others have the last one.
func (e *env) awaitStates(router *shard.Router, want ...shard.State) {
	e.Helper()
	e.await(fmt.Sprint("the states ", want), func() bool {
		for n, status := range router.Statuses() {
			if status.State != want[min(n, len(want)-1)] {
				return false
			}
		}
		return true
	})
}

func statuses(e *env) {
	repaired, repair := context.WithCancel(e.Context())
	defer repair()
	a := e.joinStateful("a", shard.Lifecycle[*counter]{Load: func(_ context.Context, n int, _ *ownership.Tenure) (*counter, error) {
		switch {
		case n == 0:
			<-repaired.Done()
		case n == 1 && repaired.Err() == nil:
			return nil, errors.New("the disk is full")
		}
		return &counter{}, nil
	}})
	router := e.router()
	e.awaitStates(router, shard.Starting, shard.Failing, shard.Running)
	if status := router.Statuses()[1]; status.Owner != a.Owner() || status.Error != "loading: the disk is full" {
		e.Errorf("the status of the failing shard is %#v", status)
	}
	e.awaitStates(&a.Router, shard.Starting, shard.Failing, shard.Running)
	ctx, cancel := context.WithTimeout(e.Context(), 100*time.Millisecond)
	defer cancel()
	err := a.Do(ctx, 1, func(context.Context, *counter) error { return nil })
	if !errors.Is(err, shard.ErrUnavailable) || !strings.Contains(err.Error(), "the disk is full") {
		e.Errorf("Do on the failing shard: %v", err)
	}
	repair()
	e.awaitStates(router, shard.Running)
	testutil.Must(e, a.Close(e.Context()))
	e.awaitStates(router, shard.Unowned)
	if names, err := shard.Sets(e.Context(), e.open("", nil)); !slices.Contains(names, e.set) {
		e.Errorf("Sets: %v, %v", names, err)
	}
}

func operatorRequests(e *env) {
	a := e.join("a", e.ledger.Work)
	b := e.join("b", e.ledger.Work)
	e.awaitEven("a", "b")
	router := e.router()
	const moved = size - 1
	awaitRoute := func(accept func(shard.Route) bool) (route shard.Route) {
		e.await("the move", func() bool {
			route, _ = router.Lookup(moved)
			t := e.ledger.Running(moved)
			return t != nil && t.Token() == route.Token && accept(route)
		})
		return route
	}
	first := awaitRoute(func(shard.Route) bool { return true })
	testutil.Must(e, router.RequestMove(e.Context(), moved, first))
	second := awaitRoute(func(r shard.Route) bool { return r.Owner != first.Owner })
	e.awaitEven("a", "b")

	// A request for an earlier tenure changes nothing. The request for shard 0 shows when it has been read.
	testutil.Must(e, router.RequestMove(e.Context(), moved, shard.Route{Owner: second.Owner, Token: first.Token}))
	other := e.ledger.Running(0)
	testutil.Must(e, router.RequestMove(e.Context(), 0, shard.Route{Owner: other.Owner(), Token: other.Token()}))
	e.await("the move of shard 0", func() bool {
		t := e.ledger.Running(0)
		return t != nil && t.Owner() != other.Owner()
	})
	if t := e.ledger.Running(moved); t == nil || t.Token() != second.Token {
		e.Errorf("a request for token %d ended token %d", first.Token, second.Token)
	}

	testutil.Must(e, router.RequestDrain(e.Context(), a.Owner()))
	e.awaitEven("b")
	if err := router.RequestDrain(e.Context(), ownership.Owner{Name: b.Owner().Name, Nonce: "0"}); !errors.Is(err, ownership.ErrInvalid) {
		e.Errorf("RequestDrain of an unknown member: %v", err)
	}
}
