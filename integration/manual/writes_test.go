package manual

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A writer stores one value through a fence.
type writer func(ctx context.Context, value string) (fence.Verdict, error)

// A store is one client's way to a sequence of fenced values.
type store struct {
	own      ownership.Ownership
	takeOver func(context.Context, *ownership.Tenure) (writer, error)
	// values returns the stored values. The last of them must be known, because a topic has no end.
	values func(last string) []string
}

func (b cassandraBackend) journalStore(t *testing.T, through dialer) store {
	db := b.client(t, through)
	journal := openJournal(t, db)
	name := unique("journal")
	return store{
		own: db,
		takeOver: func(ctx context.Context, tenure *ownership.Tenure) (writer, error) {
			w, err := journal.TakeOver(ctx, tenure, name)
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, insert(journalTable, name, value))
			}, err
		},
		values: func(string) []string { return values(t, db, journalTable, name) },
	}
}

func (b cassandraBackend) tableStore(t *testing.T, through dialer) store {
	db := b.client(t, through)
	table, err := db.Fence(patient(t), fencedTable)
	testutil.Must(t, err)
	name := unique("partition")
	return store{
		own: db,
		takeOver: func(ctx context.Context, tenure *ownership.Tenure) (writer, error) {
			w, err := table.TakeOver(ctx, tenure, name)
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, insert(fencedTable, name, value))
			}, err
		},
		values: func(string) []string { return values(t, db, fencedTable, name) },
	}
}

func (b kafkaBackend) topicStore(t *testing.T, through dialer) store {
	client := b.client(t, through)
	output := b.newTopic(t)
	return store{
		own: client,
		takeOver: func(ctx context.Context, tenure *ownership.Tenure) (writer, error) {
			w, err := client.TakeOver(ctx, tenure)
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, output.record(value))
			}, err
		},
		values: output.readThrough,
	}
}

// The writers have stamps instead of tenures, so the first one does not notice its successor, like a paused process.
// TestWorkerOutputAppearsOnce has the late write to Kafka.
func TestLateWritesAreRefused(t *testing.T) {
	t.Parallel()
	t.Run("journal", func(t *testing.T) {
		db := newCassandra(t, lasting).client(t, nil)
		journal := openJournal(t, db)
		name := unique("journal")
		writeInTurn(t, func(stamp fence.Stamp) (writer, error) {
			w, err := journal.TakeOverAs(patient(t), stamp, name)
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, insert(journalTable, name, value))
			}, err
		})
		wantValues(t, values(t, db, journalTable, name), "first", "second")
	})
	t.Run("table", func(t *testing.T) {
		db := newCassandra(t, lasting).client(t, nil)
		table, err := db.Fence(patient(t), fencedTable)
		testutil.Must(t, err)
		name := unique("partition")
		writeInTurn(t, func(stamp fence.Stamp) (writer, error) {
			w, err := table.TakeOverAs(patient(t), stamp, name)
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, insert(fencedTable, name, value))
			}, err
		})
		wantValues(t, values(t, db, fencedTable, name), "first", "second")
	})
	t.Run("postgresql", func(t *testing.T) {
		db := newDatabase(t)
		writeInTurn(t, func(stamp fence.Stamp) (writer, error) {
			w, err := db.fence.TakeOverAs(patient(t), stamp, "entries")
			return func(ctx context.Context, value string) (fence.Verdict, error) {
				return w.Write(ctx, insertRow(value))
			}, err
		})
		wantValues(t, db.values(t), "first", "second")
	})
}

// writeInTurn lets one owner write "first" and its successor "second". Between them, the first owner must be refused.
func writeInTurn(t *testing.T, takeOver func(fence.Stamp) (writer, error)) {
	older := fence.Stamp{Resource: "leader", Token: 1}
	newer := fence.Stamp{Resource: "leader", Token: 2}
	first, err := takeOver(older)
	testutil.Must(t, err)
	_, err = first(patient(t), "first")
	testutil.Must(t, err)
	second, err := takeOver(newer)
	testutil.Must(t, err)

	if verdict, err := first(patient(t), "late"); verdict != fence.Stale {
		t.Errorf("the late write got %v, %v; want it refused as stale", verdict, err)
	}
	if _, err := takeOver(older); !errors.Is(err, fence.ErrStale) {
		t.Errorf("the late takeover got %v; want it refused as stale", err)
	}
	_, err = second(patient(t), "second")
	testutil.Must(t, err)
}

// TestOwnersOutlastMaintenance checks this promise through the restarts of servers.
func TestAcceptedWritesAreKept(t *testing.T) {
	t.Parallel()
	t.Run("journal", func(t *testing.T) {
		t.Parallel()
		b := newCassandra(t, lasting)
		proxy := b.proxy(t)
		writeThroughBrokenConnections(t, b.journalStore(t, proxy), proxy, faultproxy.Rule{Table: "tenure_journal", Conditional: true})
	})
	t.Run("table", func(t *testing.T) {
		t.Parallel()
		b := newCassandra(t, lasting)
		proxy := b.proxy(t)
		writeThroughBrokenConnections(t, b.tableStore(t, proxy), proxy, faultproxy.Rule{Table: fencedTable, Conditional: true})
	})
	t.Run("topic", func(t *testing.T) {
		t.Parallel()
		b := newKafka(t, lasting)
		proxy := b.proxy(t)
		writeThroughBrokenConnections(t, b.topicStore(t, proxy), proxy, faultproxy.Rule{Ops: "EndTxn"})
	})
}

// writeThroughBrokenConnections loses the request that commits one write, and the response of another. The client cannot tell the
// two apart, and must still give each write the verdict that matches the stored values.
func writeThroughBrokenConnections(t *testing.T, s store, proxy *faultproxy.Network, commit faultproxy.Rule) {
	write, err := s.takeOver(patient(t), acquire(t, s.own, unique("writer")))
	testutil.Must(t, err)
	var accepted []string
	writeUntilAccepted := func(name string) {
		for attempt := 1; ; attempt++ {
			value := fmt.Sprint(name, " ", attempt)
			verdict, err := write(patient(t), value)
			if verdict == fence.Accepted {
				accepted = append(accepted, value)
				return
			}
			if verdict != fence.NotApplied || attempt == 10 {
				t.Fatalf("%s: %v, %v", value, verdict, err)
			}
		}
	}

	commit.Reply = faultproxy.Cut
	lose := func(name string, fate faultproxy.Fate) {
		commit.Fate = fate
		fault := proxy.Add(commit)
		writeUntilAccepted(name)
		firing, err := fault.Next(patient(t))
		testutil.Must(t, err)
		seen, err := firing.Wait(patient(t))
		testutil.Must(t, err)
		if seen.Delivered || seen.Sent != (fate == faultproxy.Forward) {
			t.Fatalf("the %s did not happen: %+v", name, seen)
		}
	}
	lose("lost request", faultproxy.Withhold)
	lose("lost response", faultproxy.Forward)
	writeUntilAccepted("healthy")
	wantValues(t, s.values(accepted[len(accepted)-1]), accepted...)
}
