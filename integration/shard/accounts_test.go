//go:build linux

package shard_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	accountsReplicas = 3
	accountsClients  = 32
	accountsKeys     = 24 // fewer than the clients, so that requests wait for each other
	hangUpEvery      = 30 // events
)

// Clients send each event until it is acknowledged, and some hang up first. Meanwhile owners are killed and frozen. The
// table must have every event once.
//
// With TENURE_SIZE=full, on one Cassandra node and one broker, each run had 20,000 acknowledged events, about 500 hang-ups, three
// kills and three freezes. None was lost or repeated on either backend, with Serial or with a mutex in its place.
func TestAccountsLoseNoEvent(t *testing.T) {
	cluster.FullOnly(t)
	onEach(t, func(t *testing.T, s servers) {
		s.Nodes = cassandraServers(t).Nodes // The events are in Cassandra with either backend.
		t.Run("Serial", func(t *testing.T) { testAccounts(t, s, true) })
		t.Run("Mutex", func(t *testing.T) {
			testutil.Soak(t)
			testAccounts(t, s, false)
		})
	})
}

func testAccounts(t *testing.T, s servers, serial bool) {
	events, faults := testutil.Sized(600, 20_000), testutil.Sized(2, 6)
	set := newName()
	spec := accountsSpec{Servers: s, Set: set, Table: strings.ToLower(strings.ReplaceAll(set, "-", "_")), Serial: serial}
	cfg := s.cassandraConfig()
	cfg.Owner = "test"
	db, err := cassandra.Open(t.Context(), gocql.NewCluster(s.Nodes...), cfg)
	testutil.Must(t, err)
	defer db.Close(context.Background())
	table := keyspace + "." + spec.Table
	testutil.Must(t, db.ChangeSchema(t.Context(), cassandra.CreateJournalTable(keyspace),
		"CREATE TABLE IF NOT EXISTS "+table+" (shard text, account text, seq bigint, id text, PRIMARY KEY (shard, account, seq))"))

	f := &accountsFleet{t: t, spec: spec, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: accountsClients}}}
	defer f.client.CloseIdleConnections()
	for i := range accountsReplicas {
		f.start(i)
	}
	began := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	var sent atomic.Int64
	for range accountsClients {
		clients.Go(func() {
			for id := sent.Add(1); id <= int64(events); id = sent.Add(1) {
				f.deliver(ctx, id)
			}
		})
	}
	for i := range faults {
		f.awaitAcknowledged(events * (i + 1) / (faults + 1))
		f.faultAnOwner(i%2 == 0)
	}
	f.awaitAcknowledged(events)
	testutil.Figure(t, "%d events in %.0f s, with %d hang-ups, %d other failed requests, %d kills and %d freezes",
		events, time.Since(began).Seconds(), f.hangUps.Load(), f.failures.Load(), faults/2, faults/2)
	checkEvents(t, db.Session(), table, events)
}

// accountsFleet is the processes of the service, and the counts of their clients.
type accountsFleet struct {
	t        *testing.T
	spec     accountsSpec
	client   *http.Client
	replicas [accountsReplicas]atomic.Pointer[accountsReplica]

	acknowledged, hangUps, failures atomic.Int64
	lastOwner                       atomic.Int64 // the replica that ran the latest request
	lastLatency                     atomic.Int64
}

type accountsReplica struct {
	*child.Process
	address string
}

func (f *accountsFleet) start(i int) {
	spec := f.spec
	spec.Owner = fmt.Sprint("replica-", i)
	var address atomic.Pointer[string]
	process := child.Start(f.t, spec.Owner, accountsVariable, spec, func(line []byte) {
		var text string
		if err := json.Unmarshal(line, &text); err != nil {
			f.t.Error(err)
		}
		address.Store(&text)
	})
	testutil.Until(f.t, patience, spec.Owner+" listens", func() bool { return address.Load() != nil })
	f.replicas[i].Store(&accountsReplica{process, *address.Load()})
}

// faultAnOwner kills and restarts a process, or freezes it for longer than its lease.
func (f *accountsFleet) faultAnOwner(kill bool) {
	i := int(f.lastOwner.Load())
	victim := f.replicas[i].Load()
	if kill {
		victim.Kill()
		f.start(i)
		return
	}
	victim.Freeze()
	time.Sleep(2 * accountsTTL)
	victim.Thaw()
}

// awaitAcknowledged fails only if the service makes no progress, so a slow machine takes longer.
func (f *accountsFleet) awaitAcknowledged(want int) {
	for seen := f.acknowledged.Load(); seen < int64(want); seen = f.acknowledged.Load() {
		testutil.Until(f.t, patience, fmt.Sprint("more than ", seen, " events are acknowledged"), func() bool { return f.acknowledged.Load() > seen })
	}
}

// deliver sends an event until it is acknowledged.
func (f *accountsFleet) deliver(ctx context.Context, id int64) {
	path := fmt.Sprint("/accounts/", rand.N(accountsKeys), "/events/", id)
	if id%hangUpEvery == 0 {
		if f.put(ctx, path, rand.N(time.Duration(f.lastLatency.Load()+1))) {
			return
		}
		f.hangUps.Add(1)
	}
	for ctx.Err() == nil && !f.put(ctx, path, accountsTTL/2) {
		f.failures.Add(1)
		time.Sleep(50 * time.Millisecond)
	}
}

// put sends a request to any replica, and hangs up after limit.
func (f *accountsFleet) put(ctx context.Context, path string, limit time.Duration) (acknowledged bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+f.replicas[rand.N(accountsReplicas)].Load().address+path, nil)
	if err != nil {
		f.t.Error(err)
		return false
	}
	response, err := f.client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return false
	}
	var owner int64
	if _, err := fmt.Sscanf(string(body), "replica-%d", &owner); err != nil {
		f.t.Errorf("the response is %q", body)
	}
	f.lastOwner.Store(owner)
	f.lastLatency.Store(int64(time.Since(began)))
	f.acknowledged.Add(1)
	return true
}

// checkEvents requires the ids from 1 to events once each, and sequence numbers without gaps.
func checkEvents(t *testing.T, db *gocql.Session, table string, events int) {
	var lost, repeated, gaps int
	testutil.Await(t, patience, func() error {
		lost, repeated, gaps = 0, 0, 0
		stored, lastSeq := map[string]int{}, map[string]int64{}
		rows := db.Query("SELECT account, seq, id FROM " + table).WithContext(t.Context()).Consistency(gocql.Quorum).Iter()
		var name, id string
		var seq int64
		for rows.Scan(&name, &seq, &id) {
			stored[id]++
			if seq != lastSeq[name]+1 {
				gaps++
			}
			lastSeq[name] = seq
		}
		for id := 1; id <= events; id++ {
			copies := stored[fmt.Sprint(id)]
			lost += max(0, 1-copies)
			repeated += max(0, copies-1)
		}
		return rows.Close()
	})
	testutil.Figure(t, "%d lost, %d repeated and %d gaps among %d acknowledged events", lost, repeated, gaps, events)
	if lost+repeated+gaps > 0 {
		t.Error("want none")
	}
}
