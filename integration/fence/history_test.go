package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/drivertest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	processes      = 3  // each with a token of its own
	writers        = 64 // over all processes
	writesOfWriter = 4
)

// play is one history: of one partition.
type play struct {
	id      string
	seed    uint64
	clients [processes]*client
	unit    time.Duration // of the pauses that writers make
	patient time.Duration // how long a caller waits who waits for a verdict

	clock  atomic.Int64
	mu     sync.Mutex
	events []*event
	faults []error
}

func (p *play) fault(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, fmt.Errorf(format, args...))
}

// do records what somebody does.
func (p *play) do(e *event, f func(*event)) *event {
	e.from = p.clock.Add(1)
	f(e)
	e.to = p.clock.Add(1)
	return e
}

func (p *play) record(e *event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
}

func staleOf(err error) *fence.StaleError {
	var s *fence.StaleError
	errors.As(err, &s)
	return s
}

// run lets everybody write, and returns when nobody does any more.
func (p *play) run(ctx context.Context) {
	random := rand.New(rand.NewPCG(p.seed, 0))
	tokens := random.Perm(processes)
	var work sync.WaitGroup
	for i, c := range p.clients {
		own := rand.New(rand.NewPCG(p.seed, uint64(i+1)))
		token := ownership.Token(tokens[i] + 1)
		// Mostly in the order of the tokens, so that each writes for a while.
		delay := time.Duration(float64(p.unit) * (own.Float64()*6 + float64(token)*5*own.Float64()))
		work.Go(func() {
			time.Sleep(delay)
			p.process(ctx, c, i, token)
		})
	}
	work.Wait()
}

func (p *play) process(ctx context.Context, c *client, number int, token ownership.Token) {
	var w *owner
	take := p.do(&event{kind: "take", token: token}, func(e *event) {
		for ctx.Err() == nil { // until it is known, and the same again until then
			var err error
			if w, err = c.takeOver(ctx, fence.Stamp{Resource: "r", Owner: fmt.Sprint(number), Token: token}, p.id); err == nil {
				e.verdict = fence.Accepted
				return
			}
			if e.err, e.stale = err, staleOf(err); e.stale != nil {
				e.verdict = fence.Stale
				return
			}
		}
	})
	if take.verdict == fence.Unknown {
		p.fault("%v, %v; it must come to an end", take, take.err)
		return
	}
	p.record(take)
	if w == nil {
		return
	}
	p.read(ctx, w, token)
	var work sync.WaitGroup
	for n := number; n < writers; n += processes {
		work.Go(func() { p.writer(ctx, w, n, token) })
	}
	work.Wait()
}

func (p *play) read(ctx context.Context, w *owner, token ownership.Token) {
	ctx, cancel := context.WithTimeout(ctx, 4*p.unit) // it is not repeated
	defer cancel()
	e := p.do(&event{kind: "read", token: token}, func(e *event) { e.saw, e.err = w.Read(ctx) })
	if e.err == nil { // one that failed tells nothing
		p.record(e)
	}
}

// writer makes its writes, some of them operations that others make, too, and leaves
// some before they are known. It settles a third of those.
func (p *play) writer(ctx context.Context, w *owner, n int, token ownership.Token) {
	random := rand.New(rand.NewPCG(p.seed, uint64(100+n)))
	for i := range writesOfWriter {
		time.Sleep(time.Duration(random.Float64() * random.Float64() * 4 * float64(p.unit)))
		if random.IntN(12) == 0 {
			p.read(ctx, w, token)
		}
		e := &event{kind: "write", token: token, effect: fmt.Sprintf("e-%d-%d", n, i)}
		switch random.IntN(4) {
		case 0:
			e.op = fmt.Sprintf("op-%d", random.IntN(24)) // somebody else's, too
		case 1:
			e.op = "op-" + e.effect
		}
		wait := p.patient
		if random.IntN(3) == 0 {
			wait = time.Duration(random.Float64() * float64(p.unit))
		}
		settles := random.IntN(3) == 0
		p.record(p.do(e, func(e *event) {
			ctx, cancel := context.WithTimeout(ctx, wait)
			e.verdict, e.err = w.Write(ctx, e.op, e.effect)
			cancel()
			if e.verdict == fence.Unknown && settles {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.patient)
				e.verdict, e.err = w.Settle(ctx, e.err)
				cancel()
			}
			e.stale = staleOf(e.err)
			if e.verdict == fence.Unknown {
				e.stale = nil
			}
		}))
		if errors.Is(e.err, cassandra.ErrRival) || errors.Is(e.err, cassandra.ErrFenceGone) {
			p.fault("%v; there is no rival, and the fence is there", e)
		}
	}
}

// tally sums up what histories had in them.
type tally struct {
	mu        sync.Mutex
	histories int
	counts    map[string]int
	checking  time.Duration
}

// judge checks a history against what is there in the end.
func (y *tally) judge(t testing.TB, p *play, end map[string]int) {
	began := time.Now()
	result, err := check(p.events, end, 2*time.Minute)
	y.mu.Lock()
	defer y.mu.Unlock()
	y.histories++
	y.checking += time.Since(began)
	for _, e := range p.events {
		key := e.kind
		if e.kind != "read" {
			key += " " + e.verdict.String()
		}
		if e.kind == "write" && e.verdict == fence.Unknown && end[e.effect] > 0 {
			key += ", and there"
		}
		if y.counts == nil {
			y.counts = map[string]int{}
		}
		y.counts[key]++
	}
	for _, f := range p.faults {
		t.Errorf("seed %d, partition %s: %v", p.seed, p.id, f)
	}
	if result != porcupine.Ok || err != nil {
		t.Errorf("seed %d, partition %s: the history is %s; %v", p.seed, p.id, result, err)
		slices.SortFunc(p.events, func(a, b *event) int { return int(a.from - b.from) })
		for _, e := range p.events {
			t.Log(e)
		}
	}
}

func (y *tally) print(t testing.TB, seed uint64, took time.Duration) {
	y.counts["write unknown"] += y.counts["write unknown, and there"]
	line := ""
	for _, k := range slices.Sorted(maps.Keys(y.counts)) {
		line += fmt.Sprintf("; %s %d", k, y.counts[k])
	}
	testutil.Figure(t, "seed %d: %d histories of %d writers under %d tokens in %v, checked in %v%s", seed, y.histories, writers, processes,
		took.Round(time.Second), y.checking.Round(time.Millisecond), line)
	for _, k := range []string{"write accepted", "write stale", "write duplicate", "write unknown", "read"} {
		if y.counts[k] == 0 {
			t.Errorf("no history had a %s: it proves nothing", k)
		}
	}
}

// The verdicts of many writers under three tokens are linearizable, wherever the writers, the network or the server pause.
// The test runs against cqlfake in virtual time.
func TestHistoriesInVirtualTime(t *testing.T) {
	if drivertest.IsFork() {
		t.Skip("not applicable: the fork of gocql sleeps while it holds a mutex, which stops virtual time")
	}
	n, rounds := testutil.Seed(t, rand.Uint64()>>1), 15
	if testutil.Full() {
		rounds = 3000
	}
	var y tally
	began := time.Now()
	for round := range rounds {
		var ends map[*play]map[string]int
		synctest.Test(t, func(t *testing.T) {
			testutil.Linger(t)
			ends = virtual(t, n+uint64(round)<<32)
		})
		for p, end := range ends { // In virtual time, the checker's timeout would never come.
			y.judge(t, p, end)
		}
	}
	y.print(t, n, time.Since(began))
}

// virtual plays a few histories on one cluster.
func virtual(t *testing.T, seed uint64) map[*play]map[string]int {
	ends := map[*play]map[string]int{}
	c := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
	open := func() *gocql.Session {
		cfg := c.ClusterConfig()
		cfg.Logger, cfg.NumConns = silent{}, 1
		s, err := cassandra.Connect(t.Context(), cfg, cassandra.Config{Keyspace: "h"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		return s
	}
	b := &yard{keyspace: "h", direct: open()}
	b.create(t)
	var clients [processes]*client
	for i := range clients {
		f, err := cassandra.NewFence(t.Context(), open(), cassandra.FenceConfig{Keyspace: "h", Table: table, Retention: 24 * time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		clients[i] = &client{yard: b, fence: f}
	}
	for i := range 4 {
		p := &play{id: b.fresh(), seed: seed + uint64(i), clients: clients, unit: time.Second, patient: time.Hour}
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(p.seed, 99))
		// Between the client and the server, and on the way back: mostly short, at times
		// longer than the client waits.
		c.Observe(func(r cqlfake.Request) {
			if len(r.Statements) == 0 || r.Statements[0].Table != table {
				return
			}
			mu.Lock()
			d := time.Duration(random.Float64() * float64(5*time.Millisecond))
			switch n := random.IntN(20); {
			case n < 2:
				d = time.Duration(float64(2*time.Second) * (0.5 + 2*random.Float64()))
			case n < 6:
				d *= 50
			}
			mu.Unlock()
			time.Sleep(d)
		})
		p.run(t.Context())
		time.Sleep(time.Minute) // until everything late has arrived
		c.Observe(nil)
		end, err := b.truth(t.Context(), p.id)
		if err != nil {
			t.Fatal(err)
		}
		ends[p] = end
	}
	return ends
}

// The same on real servers, behind proxies that hold, lose and cut.
func TestHistories(t *testing.T) {
	cluster.FullOnly(t)
	size := testutil.Sized(time.Minute, 15*time.Minute)
	n := testutil.Seed(t, rand.Uint64()>>1)
	b := newYard(t)
	var y tally
	var work sync.WaitGroup
	began := time.Now()
	for lane := range 4 {
		var clients [processes]*client
		for i := range clients {
			clients[i] = b.client(t, true)
		}
		work.Go(func() {
			for i := uint64(0); time.Since(began) < size && !t.Failed(); i++ {
				p := &play{id: b.fresh(), seed: n + uint64(lane)<<32 + i, clients: clients, unit: requestTimeout, patient: 2 * time.Minute}
				p.real(t, &y)
			}
		})
	}
	work.Wait()
	y.print(t, n, time.Since(began))
}

// real plays on real servers.
func (p *play) real(t *testing.T, y *tally) {
	const forward, withhold, late = faultproxy.Forward, faultproxy.Withhold, faultproxy.Late
	var faults []*faultproxy.Fault
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(p.seed, 99))
	for _, c := range p.clients {
		for _, r := range []faultproxy.Rule{
			{Fate: late, Reply: faultproxy.Deliver, After: requestTimeout / 4},
			{Fate: late, Reply: faultproxy.Deliver, After: requestTimeout / 2},
			{Fate: late, Reply: faultproxy.Drop, After: requestTimeout * 5 / 4},
			{Fate: late, Reply: faultproxy.Drop, After: requestTimeout * 3},
			{Fate: forward, Reply: faultproxy.Hold, After: requestTimeout / 2},
			{Fate: forward, Reply: faultproxy.Drop},
			{Fate: withhold, Reply: faultproxy.Drop},
			{Fate: forward, Reply: faultproxy.Cut},
		} {
			rule := on(p.id, r)
			ours := rule.If
			rule.If = func(q faultproxy.Request) bool {
				if !ours(q) {
					return false
				}
				mu.Lock()
				defer mu.Unlock()
				return random.IntN(40) == 0
			}
			rule.Times = -1
			faults = append(faults, c.net.Add(rule))
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	p.run(ctx)
	for _, f := range faults {
		f.Remove()
		for _, hit := range f.Firings() {
			hit.Release()
			if _, err := hit.Wait(ctx); err != nil {
				p.fault("the proxy: %v", err)
			}
		}
	}
	end, err := p.clients[0].truth(ctx, p.id)
	if err != nil {
		t.Error(err)
		return
	}
	y.judge(t, p, end)
}
