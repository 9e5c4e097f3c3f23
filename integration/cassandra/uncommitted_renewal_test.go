package cassandra_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// An owner crashes after the replicas have accepted its renewal, and its coordinator has timed out before the commit.
func TestUncommittedRenewalIsNoVacancy(t *testing.T) {
	cluster.FullOnly(t)
	// The coordinator gives up after 2 s. Paxos v1 sends its proposal after two round trips, and v2 after one.
	for paxos, roundTrip := range map[string]time.Duration{"v1": 800 * time.Millisecond, "v2": 1400 * time.Millisecond} {
		t.Run(paxos, func(t *testing.T) {
			settings := "write_request_timeout: 2000ms"
			servers, err := cluster.Cassandra{Nodes: 3, Paxos: paxos, Relay: true, Settings: settings}.Start(t.Context())
			if errors.Is(err, cluster.ErrNoServer) {
				t.Skip(err)
			}
			testutil.Must(t, err)
			t.Cleanup(func() { _ = servers.Close() })
			askAfterUncommittedRenewals(t, servers, roundTrip)
		})
	}
}

func askAfterUncommittedRenewals(t *testing.T, servers *cluster.Cluster, roundTrip time.Duration) {
	ctx := t.Context()
	cfg := cassandra.Config{Keyspace: "app", Owner: "asker", Replication: map[string]int{dataCenter: 3}, Hooks: ownership.Hooks{}}
	db, err := cassandra.Open(ctx, plain(servers), cfg)
	testutil.Must(t, err)
	defer db.Close(context.Background())
	store, err := cassandra.NewStore(db.Session(), cfg)
	testutil.Must(t, err)
	observer, err := cassandra.NewObserver(ctx, openSession(t, plain(servers)), cfg)
	testutil.Must(t, err)
	defer observer.Close(ctx)

	for name, ask := range map[string]func(resource string) (ownership.Holder, error){
		"Holder":   func(resource string) (ownership.Holder, error) { return db.Holder(ctx, resource) },
		"Observer": func(resource string) (ownership.Holder, error) { return observer.Holder(ctx, resource) },
		"List": func(resource string) (ownership.Holder, error) {
			for holder, err := range observer.List(ctx, resource) {
				return holder, err
			}
			return ownership.Holder{}, nil
		},
	} {
		// A busy machine can lose the proposal too, or commit it. Such an attempt shows nothing.
		testutil.Await(t, 3*time.Minute, func() error {
			resource := fresh("lock")
			if !crashDuringRenewal(t, servers, store, resource, roundTrip) {
				return errors.New("no quorum read has missed the renewal")
			}
			holder, err := ask(resource)
			testutil.Must(t, err)
			tenure, err := db.TryAcquire(ctx, resource)
			if err == nil {
				return errors.Join(errors.New("the renewal was not accepted"), tenure.Release(ctx))
			}
			if held, ok := errors.AsType[*ownership.HeldError](err); !ok || held.Holder.Token != holder.Token {
				t.Errorf("%s has returned %+v, and then TryAcquire: %v", name, holder, err)
			}
			return nil
		})
	}
}

// crashDuringRenewal claims a resource, and sends one renewal over slow links. It reports whether a quorum read then sees the
// first lease expire.
func crashDuringRenewal(t *testing.T, servers *cluster.Cluster, store lease.Store, resource string, roundTrip time.Duration) bool {
	ctx := t.Context()
	session := lease.Session{ID: lease.NewID(), Owner: "crashed#0123456789abcdef", TTL: 6 * time.Second}
	claim := lease.Claim{Bucket: store.Bucket(resource), Next: 1, Session: session.ID, Attempt: lease.NewID(), Owner: session.Owner, Rows: []lease.ClaimRow{{Resource: resource}}}
	if store.Open(ctx, session).Outcome != ownership.Applied || store.Claim(ctx, claim).Outcome != ownership.Applied {
		return false
	}

	testutil.Must(t, servers.SetRoundTrip(roundTrip))
	session.Seq, session.TTL = 1, time.Hour
	renewal := store.Renew(ctx, session, 0, lease.ID{})
	testutil.Must(t, servers.SetRoundTrip(0))
	t.Logf("the renewal is %v: %v", renewal.Outcome, renewal.Err)

	var seen lease.Session
	testutil.Await(t, time.Minute, func() (err error) {
		seen, err = store.PeekSession(ctx, session.ID)
		if err == nil && seen.Alive() && seen.Seq == 0 {
			return errors.New("the first lease lasts")
		}
		return err
	})
	return !seen.Alive()
}
