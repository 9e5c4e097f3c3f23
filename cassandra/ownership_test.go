package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
)

// A closed session does not open again: who waits for it is told so, be it behind
// another owner.
func TestClosedSessionEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), testConfig()
		theirs, ours := session(t, c, cfg), session(t, c, cfg)
		if err := CreateSchema(t.Context(), theirs, cfg); err != nil {
			t.Fatal(err)
		}
		open := func(s *gocql.Session) *lease.Ownership {
			own, err := New(t.Context(), s, cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = own.Close(context.Background()) })
			return own
		}
		rival, own := open(theirs), open(ours)
		held, err := rival.Acquire(t.Context(), "held")
		if err != nil {
			t.Fatal(err)
		}
		defer held.Release(context.Background())
		behind := make(chan error, 1)
		acquire := func(ctx context.Context, resource string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			_, err := own.Acquire(ctx, resource)
			return err
		}
		go func() { behind <- acquire(t.Context(), "held") }()
		mine, err := own.Acquire(t.Context(), "mine")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		ours.Close()
		for name, err := range map[string]error{"behind an owner": <-behind, "a free one": acquire(t.Context(), "free")} {
			if !errors.Is(err, gocql.ErrSessionClosed) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v; want to hear at once that the session is closed", name, err)
			}
		}
		began := time.Now()
		for _, err := range []error{mine.Release(t.Context()), own.Close(t.Context())} {
			if !errors.Is(err, gocql.ErrSessionClosed) || !strings.Contains(fmt.Sprint(err), "close the session last") {
				t.Errorf("%v; want to hear what the order is", err)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the end took %v", took)
		}
	})
}

// An authority that does not answer is called that, for the caller's own context
// goes on.
func TestSilenceIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), testConfig()
		s := session(t, c, cfg)
		if err := CreateSchema(t.Context(), s, cfg); err != nil {
			t.Fatal(err)
		}
		own, err := New(t.Context(), s, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close(context.Background())
		silence := cqlfake.Fault{Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer}
		silence.If = func(r cqlfake.Request) bool { return len(r.Statements) > 0 && r.Statements[0].Keyspace == "app" }
		c.Inject(silence)
		defer c.Heal()
		if _, err := own.Holder(t.Context(), "r"); err == nil || !strings.Contains(err.Error(), "the store did not answer within 8s") {
			t.Error(err)
		}
	})
}
