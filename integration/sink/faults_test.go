//go:build linux

package sink_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	partitions = 12
	accounts   = 50 // of each
	workers    = 4
)

// plan says how much happens, and what.
type plan struct {
	seed     uint64
	payments int
	length   time.Duration // in which they are sent
	faults   int           // of workers
	servers  int           // faults of each server
}

// newPlan is the same for all layouts.
func newPlan(t *testing.T) plan {
	return plan{seed: testutil.Seed(t, rand.Uint64()), payments: testutil.Sized(6_000, 100_000), length: testutil.Sized(12*time.Second, 4*time.Minute), faults: testutil.Sized(5, 40), servers: testutil.Sized(0, 2)}
}

// Payments flow while workers are frozen, killed and cut off, and servers are frozen and
// restarted. In the end each has its effect, once.
func TestEveryPaymentOnce(t *testing.T) {
	for _, l := range []layout{together, spread, journaled} {
		t.Run(string(l), func(t *testing.T) {
			if l != journaled {
				cluster.FullOnly(t)
			}
			checkNoDamage(t, l, newPlan(t))
		})
	}
}

// The full size of TestEveryPaymentOnce includes faults of the servers. This shorter run brings them into the long tests.
func TestEveryPaymentOnceWhileServersFail(t *testing.T) {
	cluster.FullOnly(t)
	checkNoDamage(t, journaled, plan{seed: testutil.Seed(t, rand.Uint64()), payments: 15_000, length: time.Minute, faults: 5, servers: 1})
}

func checkNoDamage(t *testing.T, l layout, p plan) {
	damage := newBed(t, l).play(t, p)
	for _, d := range damage[:min(len(damage), 20)] {
		t.Error(d)
	}
}

// The same without a fence does damage: a run that shows none could not show any.
func TestUnfencedDoesDamage(t *testing.T) {
	cluster.FullOnly(t)
	if len(newBed(t, unfenced).play(t, newPlan(t))) == 0 {
		t.Error("a plain consumer did no damage")
	}
}

// staff are the workers, and what they tell.
type staff struct {
	t        testing.TB
	bed      *bed
	mu       sync.Mutex
	told     map[string]int
	last     []string
	next     int
	restores bool // The test restores the database.

	now   [workers]*child.Process
	names [workers]string
}

var kinds = []string{"late", "kill", "cut", "freeze"}

// without waits until the group has given a member's partitions to others, or a while.
func (b *bed) without(name string) {
	for range 300 {
		groups, err := b.admin.DescribeGroups(context.Background(), b.spec.group())
		if g := groups[b.spec.group()]; err == nil && g.State == "Stable" &&
			!slices.ContainsFunc(g.Members, func(m kadm.DescribedGroupMember) bool { return m.ClientID == name }) {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *staff) start(i int) {
	spec := s.bed.spec
	s.mu.Lock()
	s.next++
	spec.Kafka.Owner = fmt.Sprintf("worker-%d-%d", i, s.next)
	s.mu.Unlock()
	p := child.Start(s.t, spec.Kafka.Owner, workerVariable, spec, func(line []byte) {
		var l workerLine
		if json.Unmarshal(line, &l) != nil {
			return // what a dying process leaves
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.told[l.Kind]++
		if strings.Contains(l.Text, "Database and group disagree") && !s.restores {
			s.t.Errorf("false alarm of %s: %s", spec.Kafka.Owner, l.Text)
		}
		if l.Kind != "held" && l.Kind != "acquiring" && l.Kind != "duplicate" {
			s.last = append(s.last[max(0, len(s.last)-200):], fmt.Sprintf("%s %s: %s: %s", time.Now().Format("15:04:05.000"), spec.Kafka.Owner, l.Kind, l.Text))
		}
	})
	s.mu.Lock()
	s.now[i], s.names[i] = p, spec.Kafka.Owner
	s.mu.Unlock()
}

// trouble does one thing to one worker, and mends it.
func (s *staff) trouble(i int, kind string, length time.Duration) {
	s.mu.Lock()
	p, name := s.now[i], s.names[i]
	s.mu.Unlock()
	switch kind {
	case "late": // it sleeps right before a write, and wakes up when others are at work
		if p.Tell("stop"); !p.Stops(20 * time.Second) { // it has nothing to write
			p.Tell("heal")
			return
		}
		s.bed.without(name)
		time.Sleep(time.Second)
		p.Thaw()
	case "freeze":
		p.Freeze()
		time.Sleep(length)
		p.Thaw()
	case "kill":
		p.Kill()
		time.Sleep(length / 4)
		s.start(i)
	case "cut":
		p.Tell("cut")
		time.Sleep(length)
		p.Tell("heal")
	}
}

// play carries a plan out, and returns the damage.
func (b *bed) play(t *testing.T, p plan) []string {
	rng := rand.New(rand.NewPCG(p.seed, 0))
	s := &staff{t: t, bed: b, told: map[string]int{}}
	for i := range workers {
		s.start(i)
	}
	defer s.logIfFailed()
	ctx, cancel := context.WithTimeout(t.Context(), p.length+10*time.Minute)
	defer cancel()
	testutil.Until(t, 2*time.Minute, "all workers are in the group", func() bool {
		groups, err := b.admin.DescribeGroups(ctx, b.spec.group())
		return err == nil && groups[b.spec.group()].State == "Stable" && len(groups[b.spec.group()].Members) == workers
	})
	began := time.Now()
	var all sync.WaitGroup
	all.Go(func() { b.pay(t, ctx, p) })

	free := make(chan int, workers)
	for i := range workers {
		free <- i
	}
	counts := map[string]int{}
	serverSeed := rng.Uint64()
	all.Go(func() {
		var under sync.WaitGroup
		defer under.Wait()
		for n := range p.faults {
			at := began.Add(time.Second + p.length*time.Duration(n)/time.Duration(p.faults))
			time.Sleep(time.Until(at))
			i, kind := <-free, kinds[rng.IntN(len(kinds))]
			if n < len(kinds) { // some of each
				kind = kinds[n]
			}
			length := time.Duration(1+rng.IntN(9)) * time.Second // the session is 5 s
			counts[kind]++
			under.Go(func() { s.trouble(i, kind, length); free <- i })
		}
	})
	all.Go(func() {
		if p.servers > 0 {
			b.troubleServers(t, ctx, serverSeed, p)
		}
	})
	all.Wait()
	testutil.Must(t, b.kafka.Heal(ctx))
	testutil.Must(t, b.cassandra.Heal(ctx))
	flowed := time.Since(began)
	want := b.sent(t, ctx)
	b.untilDone(t, want)
	took := time.Since(began)
	for _, w := range s.now {
		w.Thaw() // it may have stopped after we had given that up
		w.Leave()
	}
	auditCtx, cancelAudit := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancelAudit()
	damage := b.audit(t, auditCtx, want)
	s.mu.Lock()
	defer s.mu.Unlock()
	testutil.Figure(t, "%d payments in %v, done after %v; workers: %v; faults of each server: %d; told: %v; damage: %d (seed %d)",
		want.payments, flowed.Round(time.Second), took.Round(time.Second), counts, p.servers, maps.Clone(s.told), len(damage), p.seed)
	return damage
}

// troubleServers freezes or restarts each server so often, one after the other.
func (b *bed) troubleServers(t *testing.T, ctx context.Context, seed uint64, p plan) {
	rng := rand.New(rand.NewPCG(seed, 1))
	type one struct {
		of *cluster.Cluster
		n  *cluster.Node
	}
	var list []one
	for range p.servers {
		for i := range 3 {
			list = append(list, one{b.kafka, b.kafka.Node(i)}, one{b.cassandra, b.cassandra.Node(i)})
		}
	}
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	for i, s := range list {
		if i%2 == 0 {
			if s.n.Freeze() == nil {
				time.Sleep(time.Duration(1+rng.IntN(6)) * time.Second)
			}
		} else if err := s.n.Restart(ctx); err != nil {
			t.Error(err)
		}
		if err := s.of.Heal(ctx); err != nil {
			t.Error(err)
		}
	}
}
