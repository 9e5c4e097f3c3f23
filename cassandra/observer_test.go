package cassandra

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func countItems[T any](t *testing.T, seq iter.Seq2[T, error]) (n int) {
	for _, err := range seq {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func TestObserver(t *testing.T) {
	for _, buckets := range []Buckets{0, 4} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cfg, c := t.Context(), testConfig(), cqlfake.Start(t, cqlfake.Options{Nodes: 3})
			cfg.Buckets = buckets
			db := session(t, c, cfg)
			schema, _ := Schema(cfg)
			for _, cql := range schema {
				execute(t, db, cql)
			}
			own, ownErr := New(ctx, db, cfg)
			o, err := NewObserver(ctx, session(t, c, cfg), Config{Keyspace: "app"})
			if err := errors.Join(ownErr, err); err != nil {
				t.Fatal(err)
			}
			defer own.Close(ctx)
			var names []string
			for i := range 1100 { // more than a page
				names = append(names, fmt.Sprint("job/", i))
			}
			tenures, err := own.TryAcquireMany(ctx, names)
			if err != nil || tenures[0].Release(ctx) != nil {
				t.Fatal(err)
			}
			db.Close()
			synctest.Wait() // The owner has crashed and its last request has arrived, so every later one is the observer's.
			disturbing := c.Inject(cqlfake.Fault{Times: -1, If: func(r cqlfake.Request) bool {
				return !strings.HasPrefix(r.Statements[0].Text, "SELECT") || r.Consistency != gocql.Quorum
			}})
			want := func(counts [3]int, token ownership.Token) {
				t.Helper()
				got := [3]int{countItems(t, o.List(ctx, "")), countItems(t, o.List(ctx, "job/109")), countItems(t, o.Members(ctx))}
				if h, err := o.Holder(ctx, "job/1"); got != counts || h.Token != token || err != nil {
					t.Errorf("counts %v, %v, %v; want %v and token %d", got, h, err, counts, token)
				}
			}
			want([3]int{1099, 11, 1}, tenures[1].Token())
			for range o.List(ctx, "") {
				break
			}
			if disturbing.Hits() > 0 {
				t.Error("the observer sent more than quorum reads")
			}
			time.Sleep(16 * time.Second)
			want([3]int{}, 0)
			if disturbing.Hits() != 3 {
				t.Errorf("the observer sent %d other requests, want one confirmation of the expiry for each List and for Holder", disturbing.Hits())
			}
			_ = o.Close(ctx)
			for _, err = range o.List(ctx, "") {
			}
			if !errors.Is(err, ownership.ErrClosed) {
				t.Errorf("List after Close: %v", err)
			}
		})
	}
}

// A command opens a new session, which always starts at the same replica.
func TestObserverReadsAHolderWhileANodeIsCutOff(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		cfg := testConfig()
		testutil.Must(s, CreateSchema(s.Context(), s.session, cfg))
		for _, node := range s.c.Nodes() {
			o, err := NewObserver(s.Context(), session(s.T, s.c, cfg), cfg)
			testutil.Must(s, err)
			unavailable := s.c.Inject(cqlfake.Fault{Node: node, Table: cqlname.OwnershipTable, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnavailable}})
			if _, err := o.Holder(s.Context(), "r"); err != nil {
				s.Errorf("node %s: %v", node.Address(), err)
			}
			unavailable.Remove()
			testutil.Must(s, o.Close(s.Context()))
		}
	})
}
