package cqlfake_test

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// The adapter's fence keeps the contract, in virtual time.
func TestAdapterFenceContract(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	var mu sync.Mutex
	yards := map[testing.TB]*yard{}
	fencetest.Run(t, fencetest.Harness{
		New: func(t testing.TB) *fencetest.Place {
			mu.Lock()
			y := yards[t]
			if y == nil {
				y = newYard(t)
				yards[t] = y
			}
			mu.Unlock()
			return y.place()
		},
		VirtualTime: true,
	})
}

// yard is a fenced table whose partitions are places.
type yard struct {
	c      *cqlfake.Cluster
	f      *cassandra.Fence
	mu     sync.Mutex
	places int
	gates  []*gate
}

func newYard(t testing.TB) *yard {
	t.Helper()
	testutil.Linger(t)
	c := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
	s := connect(t, c, adapterConfig(adapterConfigs["per resource"]))
	exec(t, s, "CREATE KEYSPACE yard WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
	exec(t, s, "CREATE TABLE yard.place (id text, mark text, times list<int>, PRIMARY KEY (id, mark))")
	exec(t, s, cassandra.AddColumns("yard", "place"))
	exec(t, s, cassandra.AddOperationColumns("yard", "place"))
	y := &yard{c: c}
	var err error
	if y.f, err = cassandra.NewFence(t.Context(), s, cassandra.FenceConfig{Keyspace: "yard", Table: "place", Retention: time.Hour}); err != nil {
		t.Fatal(err)
	}
	// A node takes a moment for everything, so that others have their turn meanwhile.
	c.Inject(cqlfake.Fault{Table: "yard.place", Times: -1, AnswerDelay: time.Millisecond})
	c.Observe(y.watch)
	return y
}

func (y *yard) place() *fencetest.Place {
	y.mu.Lock()
	y.places++
	id := strings.Repeat("p", y.places)
	y.mu.Unlock()
	owner := func(w *cassandra.Writer, err error) (fencetest.Writer, error) {
		if err != nil {
			return nil, err
		}
		return &marker{w, id}, nil
	}
	return &fencetest.Place{
		TakeOver: func(ctx context.Context, s fence.Stamp) (fencetest.Writer, error) {
			return owner(y.f.TakeOverAs(ctx, s, id))
		},
		Hold: func(ctx context.Context, t *ownership.Tenure) (fencetest.Writer, error) {
			return owner(y.f.TakeOver(ctx, t, id))
		},
		Strike: func(nth, times int, how fencetest.Failure) *fencetest.Strike {
			return y.strike(&gate{id: id, nth: nth, times: times, how: how, hit: make(chan struct{}), free: make(chan struct{})})
		},
	}
}

// marker makes marks: each adds to the list of its row, so that it shows how often
// it was made.
type marker struct {
	*cassandra.Writer
	id string
}

func (m *marker) Write(ctx context.Context, op, effect string) (fence.Verdict, error) {
	st := cassandra.CQL("UPDATE yard.place SET times = times + ? WHERE id = ? AND mark = ?", []int{1}, m.id, effect)
	if op == "" {
		return m.Writer.Write(ctx, st)
	}
	return m.Do(ctx, cassandra.Operation{ID: op, Statements: []cassandra.Statement{st}})
}

func (m *marker) Read(ctx context.Context) (map[string]int, error) {
	iter := m.Query(ctx, "SELECT mark, times FROM yard.place WHERE id = ?", m.id).Iter()
	marks := map[string]int{}
	var mark string
	var times []int
	for iter.Scan(&mark, &times) {
		marks[mark] = len(times)
		mark, times = "", nil
	}
	return marks, iter.Close()
}

// gate is a failure of requests to one partition.
type gate struct {
	id         string
	nth, times int
	how        fencetest.Failure
	seen       int
	hit, free  chan struct{}
	once, open sync.Once
	held       sync.WaitGroup
	requests   map[*cqlfake.Statement]bool // whose answers are waited for
}

// lets counts a request, and reports whether it passes. y.mu is held.
func (g *gate) lets(r cqlfake.Request) bool {
	if closed(g.free) || !g.concerns(r) {
		return true
	}
	g.seen++
	return g.seen < g.nth || g.times > 0 && g.seen >= g.nth+g.times
}

func (g *gate) concerns(r cqlfake.Request) bool {
	for _, st := range r.Statements {
		for _, v := range st.Values {
			if st.Table == "place" && v.Name == "id" && bytes.Equal(v.Bytes, []byte(g.id)) {
				return true
			}
		}
	}
	return false
}

func (y *yard) strike(g *gate) *fencetest.Strike {
	g.requests = map[*cqlfake.Statement]bool{}
	remove := func() {}
	if g.how == fencetest.LoseRequest {
		y.mu.Lock()
		defer y.mu.Unlock()
		y.c.Heal()
		remove = y.c.Inject(cqlfake.Fault{Table: "yard.place", Times: -1, Answer: cqlfake.NoAnswer, If: func(r cqlfake.Request) bool {
			y.mu.Lock()
			defer y.mu.Unlock()
			if g.lets(r) {
				return false
			}
			g.once.Do(func() { close(g.hit) })
			return true
		}}).Remove
		y.c.Inject(cqlfake.Fault{Table: "yard.place", Times: -1, AnswerDelay: time.Millisecond})
	} else {
		y.mu.Lock()
		y.gates = append(y.gates, g)
		y.mu.Unlock()
	}
	return &fencetest.Strike{Hit: g.hit, Release: func() {
		g.open.Do(func() {
			close(g.free)
			remove()
		})
		g.held.Wait()
	}}
}

// watch sees every request as it comes, and again with its answer.
func (y *yard) watch(r cqlfake.Request) {
	if r.Kind&cqlfake.Statements == 0 || len(r.Statements) == 0 {
		return
	}
	key := &r.Statements[0]
	var stop []*gate
	y.mu.Lock()
	for _, g := range y.gates {
		switch {
		case !r.Answered && len(stop) == 0 && !g.lets(r):
			g.requests[key] = true
			g.held.Add(1)
			if g.how == fencetest.HoldRequest {
				stop = append(stop, g)
			}
		case r.Answered && g.requests[key]:
			delete(g.requests, key)
			g.held.Done()
			if g.how != fencetest.HoldRequest {
				stop = append(stop, g)
			}
		}
	}
	y.mu.Unlock()
	for _, g := range stop {
		g.once.Do(func() { close(g.hit) })
		<-g.free
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Who takes over again under the same token shuts out what an earlier writer of that
// token has under way, so that what is read then stays. The contract does not ask for
// that: a token is one tenure's.
func TestAdapterFenceSameToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newYard(t).place()
		stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 1}
		takeOver := func() fencetest.Writer {
			w, err := p.TakeOver(t.Context(), stamp)
			if err != nil {
				t.Fatal(err)
			}
			return w
		}
		read := func(w fencetest.Writer) int {
			marks, err := w.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return marks["late"]
		}
		first := takeOver()
		held := p.Strike(1, 1, fencetest.HoldRequest)
		told := make(chan fence.Verdict)
		go func() {
			v, _ := first.Write(t.Context(), "", "late")
			told <- v
		}()
		<-held.Hit
		second := takeOver()
		before := read(second)
		held.Release()
		v := <-told
		if after := read(second); before != 0 || after != 0 || v != fence.NotApplied {
			t.Errorf("it was there %d times, and then %d; its caller was told %v", before, after, v)
		}
	})
}
