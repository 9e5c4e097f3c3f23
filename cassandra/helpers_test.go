package cassandra

import (
	"context"
	"errors"
	"io"
	"log"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// raceDetector: race_test.go sets it.
var raceDetector bool

// fakeSession returns a session with a cluster of the given number of nodes, in memory.
func fakeSession(t *testing.T, nodes int, cfg Config) *gocql.Session {
	t.Helper()
	return session(t, cqlfake.Start(t, cqlfake.Options{Nodes: nodes}), cfg)
}

func session(t *testing.T, c *cqlfake.Cluster, cfg Config) *gocql.Session {
	t.Helper()
	cluster := c.ClusterConfig()
	cluster.Logger = log.New(io.Discard, "", 0)
	s, err := Connect(t.Context(), cluster, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func execute(t *testing.T, s *gocql.Session, cql string) {
	t.Helper()
	if err := s.Query(cql).Exec(); err != nil {
		t.Fatalf("%s: %v", cql, err)
	}
}

func testConfig() Config {
	return Config{Keyspace: "app", Owner: "worker", Replication: map[string]int{"datacenter1": 3}}
}

// fixture is a fenced table in memory, in virtual time, with a writer to one of its
// partitions under token 1.
type fixture struct {
	*testing.T
	c       *cqlfake.Cluster
	session *gocql.Session
	f       *Fence
	w       *Writer

	mu      sync.Mutex
	batches [][]string // values of v in each batch that arrived
}

const shelfTable = `CREATE TABLE app.shelf (id text, k int, v text, n int, total int STATIC, PRIMARY KEY (id, k))`

// withFixture runs a test in a bubble of testing/synctest.
func withFixture(t *testing.T, change func(*FenceConfig), test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		s := &fixture{T: t, c: cqlfake.Start(t, cqlfake.Options{Nodes: 3})}
		cfg := testConfig()
		s.session = session(t, s.c, cfg)
		execute(t, s.session, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
		execute(t, s.session, shelfTable)
		execute(t, s.session, AddColumns("app", "shelf"))
		execute(t, s.session, "CREATE TABLE app.shop (id text, k text, v text, PRIMARY KEY (id, k))")
		execute(t, s.session, AddColumns("app", "shop"))
		execute(t, s.session, AddOperationColumns("app", "shop"))
		fc := FenceConfig{Keyspace: "app", Table: "shelf", MaxWriteBytes: 2 * MaxQueuedBytes}
		if change != nil {
			change(&fc)
		}
		var err error
		if s.f, err = NewFence(t.Context(), s.session, fc); err != nil {
			t.Fatal(err)
		}
		s.w = s.takeOver(1)
		synctest.Wait() // the partition's coordinator can change until the ring is built in the background
		s.slow(10 * time.Millisecond)
		s.c.Observe(s.note)
		test(s)
		s.c.Observe(nil)
		s.c.Heal()
	})
}

func put(k int, v string) Statement {
	return CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "a", k, v)
}

// writeResult is what a caller heard.
type writeResult struct {
	fence.Verdict
	err error
}

func (s *fixture) takeOver(token ownership.Token) *Writer {
	s.Helper()
	w, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Owner: "o", Token: token}, "a")
	if err != nil {
		s.Fatal(err)
	}
	return w
}

// slow makes every batch take its time.
func (s *fixture) slow(d time.Duration) *cqlfake.Injection {
	return s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, AnswerDelay: d})
}

// fail puts a fault before all others.
func (s *fixture) fail(f cqlfake.Fault) *cqlfake.Injection {
	f.Kind = cqlfake.KindBatch
	s.c.Heal()
	i := s.c.Inject(f)
	s.slow(10 * time.Millisecond)
	return i
}

func (s *fixture) note(r cqlfake.Request) {
	if r.Kind != cqlfake.KindBatch || r.Answered {
		return
	}
	var rows []string
	for _, st := range r.Statements {
		for _, v := range st.Values {
			if v.Name == "v" {
				rows = append(rows, string(v.Bytes))
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batches = append(s.batches, rows)
}

// sizes returns how many rows each batch had, and forgets them.
func (s *fixture) sizes() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []int
	for _, b := range s.batches {
		list = append(list, len(b))
	}
	s.batches = nil
	return list
}

func (s *fixture) write(ctx context.Context, st ...Statement) writeResult {
	v, err := s.w.Write(ctx, st...)
	return writeResult{v, err}
}

func (s *fixture) want(got writeResult, v fence.Verdict, is error) {
	s.Helper()
	if got.Verdict != v || !errors.Is(got.err, is) || (got.err == nil) != (v == fence.Accepted || v == fence.Duplicate) {
		s.Errorf("%v, %v; want %v, %v", got.Verdict, got.err, v, is)
	}
}

// rows reads the partition: v by k.
func (s *fixture) rows() map[int]string {
	s.Helper()
	iter := s.session.Query("SELECT k, v FROM app.shelf WHERE id = 'a'").Iter()
	got := map[int]string{}
	var k *int
	var v *string
	for iter.Scan(&k, &v) {
		if k != nil && v != nil {
			got[*k] = *v
		}
		k, v = nil, nil
	}
	if err := iter.Close(); err != nil {
		s.Fatal(err)
	}
	return got
}

// start starts a call and waits until it cannot go on by itself.
func (s *fixture) start(f func() writeResult) <-chan writeResult {
	done := make(chan writeResult, 1)
	go func() { done <- f() }()
	synctest.Wait()
	return done
}

// timeout bounds a call.
func (s *fixture) timeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), d)
	s.Cleanup(cancel)
	return ctx
}
