//go:build linux

package shard_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	memberVariable = "TENURE_TEST_SHARD_MEMBER"
	size           = 256
	ttl            = 15 * time.Second
)

// TestBalance runs real processes with default settings. Outside the full run it restarts only one member, and does not
// assert the failover time, which needs an otherwise idle machine.
func TestBalance(t *testing.T) {
	onBoth(t, func(t *testing.T, s servers) {
		f := &fleet{T: t, servers: s, set: newName(), live: map[string]*child.Process{}}
		f.step("1 member", func() { f.start(1) })
		f.step("3 members", func() { f.start(2) })
		f.step("8 members", func() { f.start(5) })
		killed := f.step("kill two", func() { f.kill("m1"); f.kill("m4") })
		sleeper := f.live["m2"]
		frozen := f.step("freeze one", func() { sleeper.Freeze(); delete(f.live, "m2") })
		f.step("thaw it", func() { sleeper.Thaw(); f.live["m2"] = sleeper })
		if testutil.Full() && s.Nodes != nil && max(killed, frozen) > ttl+3*time.Second {
			t.Errorf("failover took %v and %v, want at most TTL + 3 s", killed, frozen)
		}
		for i, name := range slices.Sorted(maps.Keys(f.live)) {
			if testutil.Long(t) || i == 0 {
				f.step("stop "+name, func() { f.live[name].Leave(); delete(f.live, name) })
				f.step("replace "+name, func() { f.start(1) })
			}
		}
		for name := range f.live {
			f.kill(name)
		}
		f.checkExclusion()
	})
}

type memberSpec struct {
	Servers   servers
	Set, Name string
}

// period is one run of a shard's work. A member reports it at its start, and again with To at its end.
type period struct {
	Member   string
	Shard    int
	Token    ownership.Token
	From, To time.Time
}

// runMember joins at the first byte of its input, and shuts down at the end of it.
func runMember(text string) {
	var spec memberSpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		log.Fatal(err)
	}
	backend, err := spec.Servers.open(context.Background(), spec.Name, nil, new(counter))
	if err != nil {
		log.Fatal(err)
	}
	parent := child.NewTeller()
	parent.Say(period{}) // connected
	_, _ = os.Stdin.Read(make([]byte, 1))
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	err = shard.Run(ctx, backend, shard.Config{Name: spec.Set, Size: size}, func(ctx context.Context, n int, t *ownership.Tenure) error {
		p := period{Member: spec.Name, Shard: n, Token: t.Token(), From: time.Now()}
		parent.Say(p)
		<-ctx.Done()
		// A frozen member wakes late, but its tenure was Held only until the safe deadline.
		p.To = slices.MinFunc([]time.Time{time.Now(), t.Deadline()}, time.Time.Compare)
		parent.Say(p)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

type fleet struct {
	*testing.T
	servers servers
	set     string
	started int
	live    map[string]*child.Process

	mu      sync.Mutex
	periods [size][]period // by start time
}

func (f *fleet) start(n int) {
	connected := make(chan struct{}, n)
	for range n {
		f.started++
		name := fmt.Sprint("m", f.started)
		f.live[name] = child.Start(f, name, memberVariable, memberSpec{f.servers, f.set, name}, func(line []byte) {
			var p period
			if err := json.Unmarshal(line, &p); err != nil {
				f.Error(err)
			} else if p.Token == 0 {
				connected <- struct{}{}
			} else {
				f.record(p)
			}
		})
		defer f.live[name].Tell("join")
	}
	testutil.Await(f, patience, func() error {
		if len(connected) < n {
			return fmt.Errorf("%d of %d members have connected", len(connected), n)
		}
		return nil
	})
}

func (f *fleet) record(p period) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.periods[p.Shard]
	if i, found := slices.BinarySearchFunc(list, p, func(a, b period) int { return a.From.Compare(b.From) }); found {
		list[i] = p
	} else {
		f.periods[p.Shard] = slices.Insert(list, i, p)
	}
}

func (f *fleet) kill(name string) {
	f.live[name].Kill()
	delete(f.live, name)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, list := range f.periods {
		for i, p := range list {
			if p.Member == name && p.To.IsZero() {
				list[i].To = time.Now()
			}
		}
	}
}

// state returns the running shards by member, and the number of grants so far.
func (f *fleet) state() (counts map[string]int, grants int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	counts = map[string]int{}
	for _, list := range f.periods {
		for i, p := range list {
			if i == 0 || p.Token != list[i-1].Token {
				grants++
			}
			if i == len(list)-1 && p.To.IsZero() {
				counts[p.Member]++
			}
		}
	}
	return counts, grants
}

// step applies a change, waits until every shard runs and the counts are fair, and returns how long that took.
func (f *fleet) step(name string, change func()) time.Duration {
	before, grants := f.state()
	start := time.Now()
	change()
	fair := size / len(f.live)
	testutil.Await(f, patience, func() error {
		counts, _ := f.state()
		total := 0
		for member := range f.live {
			if n := counts[member]; n == fair || n == fair+1 {
				total += n
			}
		}
		if total != size {
			return fmt.Errorf("%s: unbalanced: %v", name, counts)
		}
		return nil
	})
	took, kept, above := time.Since(start), 0, 0
	for member := range f.live {
		kept, above = kept+min(before[member], fair), above+min(1, max(0, before[member]-fair))
	}
	minimum := size - kept - min(above, size%len(f.live))
	_, total := f.state()
	if testutil.Figure(f, "%s: %.1f s, %d moves, minimum %d", name, took.Seconds(), total-grants, minimum); 10*(total-grants) > 12*minimum {
		f.Errorf("%s: want at most 1.2 times the minimum", name)
	}
	return took
}

func (f *fleet) checkExclusion() {
	for _, list := range f.periods {
		for i, p := range list[1:] {
			if last := list[i]; last.To.IsZero() || last.To.After(p.From) || last.Token > p.Token || last.Token == p.Token && last.Member != p.Member {
				f.Errorf("held twice, or tokens out of order:\n%+v\n%+v", last, p)
			}
		}
	}
}
