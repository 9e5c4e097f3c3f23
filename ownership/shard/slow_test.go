package shard_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

// service is a member whose shards count as running once they have loaded.
type service struct {
	*shard.Stateful[*ownership.Tenure]
	store *memory.Store
}

type callback func(context.Context) error

func takes(d time.Duration) callback {
	return func(ctx context.Context) error { return retry.Sleep(ctx, d) }
}

func (f *fleet) serve(name string, load, unload callback, opts ...memory.Option) service {
	s := service{store: f.store.Client(name)}
	backend, err := memory.Shards(s.store, name, opts...)
	testutil.Must(f, err)
	s.Stateful, err = shard.JoinStateful(f.Context(), backend, shard.Config{Name: "set", Size: f.size}, shard.Lifecycle[*ownership.Tenure]{
		Load: func(ctx context.Context, _ int, t *ownership.Tenure) (*ownership.Tenure, error) { return t, load(ctx) },
		Work: func(ctx context.Context, n int, t *ownership.Tenure) error {
			if len(opts) > 0 { // They may set Timing.Stall.
				defer wake.Every(time.Second, 3*time.Second, t.Progress)()
			}
			return f.Work(ctx, n, t)
		},
		Unload: func(ctx context.Context, _ int, _ *ownership.Tenure) error { return unload(ctx) },
	})
	testutil.Must(f, err)
	f.Cleanup(func() {
		s.store.Heal()
		_ = s.Close(context.Background())
	})
	return s
}

// outages returns the most shards that are down at once during d, and the longest time that one is down.
func (f *fleet) outages(d time.Duration) (most int, longest time.Duration) {
	const step = 250 * time.Millisecond
	down := make([]time.Duration, f.size)
	for range d / step {
		time.Sleep(step)
		n := 0
		for shard := range down {
			down[shard] += step
			if f.Running(shard) != nil {
				down[shard] = 0
			} else {
				n++
			}
			longest = max(longest, down[shard])
		}
		most = max(most, n)
	}
	return most, longest
}

func TestMaxMovesCoversLoads(t *testing.T) {
	for _, c := range []struct {
		givers, receivers int
		load, unload      time.Duration
	}{{1, 1, time.Minute, 0}, {1, 3, 3 * time.Second, 3 * time.Second}, {3, 1, 10 * time.Second, time.Second}} {
		withFleet(t, 64, func(f *fleet) {
			want := counts{}
			for i := range c.givers + c.receivers {
				load := c.load
				if i < c.givers {
					load = 0
				} else if i == c.givers {
					time.Sleep(30 * time.Second)
				}
				f.serve(fmt.Sprint(i), takes(load), takes(c.unload))
				want[fmt.Sprint(i)] = 64 / (c.givers + c.receivers)
			}
			if most, longest := f.outages(7 * (c.load + c.unload)); most != 8 || longest > c.load+c.unload+time.Second {
				f.Errorf("%+v: %d shards were down at once, and one for %v", c, most, longest)
			}
			f.want(0, want)
		})
	}
}

func TestLoadingShardsAreNotMovedForBalance(t *testing.T) {
	withFleet(t, 16, func(f *fleet) {
		f.serve("a", takes(time.Minute), takes(0))
		time.Sleep(30 * time.Second)
		f.serve("b", takes(time.Minute), takes(0))
		f.want(31*time.Second, counts{"a": 16})
		f.want(50*time.Second, counts{"a": 16})
		f.want(75*time.Second, counts{"a": 8, "b": 8})
	})
}

func TestLongDrainWaitsForLoads(t *testing.T) {
	withFleet(t, 24, func(f *fleet) {
		a := f.serve("a", takes(0), takes(0))
		time.Sleep(time.Second)
		f.serve("b", takes(40*time.Second), takes(0))
		ctx, cancel := context.WithTimeout(f.Context(), 5*time.Minute)
		defer cancel()
		drained := make(chan error, 1)
		go func() { drained <- a.Drain(ctx) }()
		if most, _ := f.outages(130 * time.Second); most != 8 {
			f.Errorf("%d shards were down at once", most)
		}
		testutil.Must(f, <-drained)
		f.want(0, counts{"b": 24})
	})
}

func TestHungLoadsStopNoFailover(t *testing.T) {
	for name, leave := range map[string]func(*fleet, service){
		"crash": func(_ *fleet, a service) { a.store.Cut() },
		"drain": func(f *fleet, a service) { go a.Drain(f.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 64, func(f *fleet) {
				a := f.serve("a", takes(0), takes(0))
				time.Sleep(time.Second)
				var loads atomic.Int32
				f.serve("b", func(ctx context.Context) error {
					if loads.Add(1) <= 8 {
						<-ctx.Done()
					}
					return ctx.Err()
				}, takes(0))
				f.want(10*time.Second, counts{"a": 56})
				leave(f, a)
				f.want(ttl+2*time.Second, counts{"b": 56})
			})
		})
	}
}

func TestFlushMayTakeAllOfDrain(t *testing.T) {
	withFleet(t, 64, func(f *fleet) {
		var flushes atomic.Int32
		a := f.serve("a", takes(0), func(ctx context.Context) error {
			if retry.Sleep(ctx, 14*time.Second) == nil {
				flushes.Add(1)
			}
			return nil
		})
		time.Sleep(time.Second)
		f.serve("b", takes(time.Minute), takes(0))
		ctx, cancel := context.WithTimeout(f.Context(), 20*time.Second)
		defer cancel()
		if err := errors.Join(a.Drain(ctx), a.Close(ctx)); err != nil || flushes.Load() != 64 {
			f.Errorf("%d flushes, %v", flushes.Load(), err)
		}
	})
}

// send starts a request on one of the member's shards at each interval, until the test ends.
func (f *fleet) send(to service, interval time.Duration, request callback) {
	var requests sync.WaitGroup
	f.Cleanup(requests.Wait)
	requests.Go(func() {
		for n := 0; retry.Sleep(f.Context(), interval) == nil; {
			for range f.size {
				n = (n + 1) % f.size
				if route, _ := to.Lookup(n); route.Owner == to.Owner() {
					break
				}
			}
			shard := n
			requests.Go(func() {
				_ = to.Do(f.Context(), shard, func(ctx context.Context, _ *ownership.Tenure) error { return request(ctx) })
			})
		}
	})
}

// hangsBetween returns a call that hangs between two times from now, as a fenced write does in an outage.
func hangsBetween(from, to time.Duration) callback {
	began := time.Now()
	return func(ctx context.Context) error {
		endWait := storewatch.Wait(ctx)
		defer endWait()
		if now := time.Since(began); now >= from && retry.Sleep(ctx, to-now) != nil {
			return ctx.Err()
		}
		endWait()
		storewatch.Answered(ctx)
		return nil
	}
}

func withTimeout(d time.Duration, call callback) callback {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return call(ctx)
	}
}

func TestShardsLeaveASilentStorageAndReturn(t *testing.T) {
	for _, timeout := range []time.Duration{time.Hour, 500 * time.Millisecond} {
		withFleet(t, 64, func(f *fleet) {
			cut, healthy := hangsBetween(30*time.Second, 150*time.Second), hangsBetween(0, 0)
			f.send(f.serve("a", cut, takes(0)), time.Second, withTimeout(timeout, cut))
			f.send(f.serve("b", healthy, takes(0)), time.Second, healthy)
			f.want(30*time.Second, counts{"a": 32, "b": 32})
			f.want(23*time.Second, counts{"b": 64})
			if most, longest := f.outages(95 * time.Second); most > 1 || longest > 23*time.Second {
				f.Errorf("the member got %d shards back, and one was down for %v", most, longest)
			}
			f.want(2*time.Minute, counts{"a": 32, "b": 32})
		})
	}
}

// A SQL fence reports no attempt if the caller's timeout ends the first one.
func TestWritesThatTimeOutMoveTheShards(t *testing.T) {
	withFleet(t, 16, func(f *fleet) {
		fenced := func(took time.Duration) callback {
			return withTimeout(2*time.Second, func(ctx context.Context) error {
				_, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return fence.NotApplied, retry.Sleep(ctx, took) })
				return err
			})
		}
		a, b := f.serve("a", takes(0), takes(0)), f.serve("b", takes(0), takes(0))
		f.want(30*time.Second, counts{"a": 8, "b": 8})
		f.send(a, time.Second, fenced(time.Hour))
		f.send(b, time.Second, fenced(0))
		f.want(25*time.Second, counts{"b": 16})
	})
}

func TestSharedSilenceMovesAtMostAProbe(t *testing.T) {
	for interval, want := range map[time.Duration]int{time.Second: 0, time.Hour: 1} {
		withFleet(t, 16, func(f *fleet) {
			outage := hangsBetween(30*time.Second, 150*time.Second)
			a := f.serve("a", outage, takes(0))
			f.send(a, time.Second, outage)
			f.send(f.serve("b", outage, takes(0)), interval, outage)
			f.want(29*time.Second, counts{"a": 8, "b": 8})
			before := f.Grants()
			if most, _ := f.outages(5 * time.Minute); most > want || f.Grants()-before > 2*want {
				f.Errorf("b has a request every %v: %d shards were down, and %d have moved", interval, most, f.Grants()-before)
			}
			for n, status := range a.Statuses() {
				if status.State != shard.Running {
					f.Errorf("shard %d is %v after the outage", n, status)
				}
			}
		})
	}
}

func TestStallCoversRequests(t *testing.T) {
	stream := func(ctx context.Context) error {
		ctx, cancel := shard.UntilMove(ctx)
		defer cancel()
		return retry.Sleep(ctx, time.Hour)
	}
	stay, move := counts{"a": 8, "b": 8}, counts{"b": 16}
	for name, c := range map[string]struct {
		stall   time.Duration
		request callback
		want    counts
	}{
		"hung":          {10 * time.Second, takes(time.Hour), move},
		"timed out":     {10 * time.Second, withTimeout(time.Second, takes(time.Hour)), move},
		"slow":          {10 * time.Second, takes(9 * time.Second), stay},
		"stream":        {10 * time.Second, stream, stay},
		"invalid":       {10 * time.Second, func(context.Context) error { return errors.New("invalid") }, stay},
		"without Stall": {0, takes(time.Hour), stay},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 16, func(f *fleet) {
				stall := func(cfg *lease.Config) { cfg.Timing.Stall = c.stall }
				a, b := f.serve("a", takes(0), takes(0), stall), f.serve("b", takes(0), takes(0), stall)
				f.want(30*time.Second, stay)
				f.send(a, time.Second, c.request)
				f.send(b, time.Second, takes(0))
				f.want(25*time.Second, c.want)
			})
		})
	}
}

type troubles chan ownership.TroubleEvent

func (w troubles) OnTrouble(e ownership.TroubleEvent) { w <- e }

func TestHungKeyIsReported(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		reported := make(troubles, 100)
		a := f.serve("a", takes(0), takes(0), func(c *lease.Config) { c.Hooks = ownership.Hooks{reported} })
		testutil.Must(f, a.DoKey(f.Context(), "alice\n", func(ctx context.Context, _ *ownership.Tenure) error { return retry.Sleep(ctx, 100*time.Second) }))
		time.Sleep(time.Minute)
		if len(reported) != 1 {
			f.Fatalf("%d reports, want 1", len(reported))
		}
		if e := <-reported; e.Kind != ownership.TroubleWaiting || e.Waited != time.Minute || !strings.Contains(e.Err.Error(), `key "alice\n"`) {
			f.Errorf("got %+v", e)
		}
	})
}

// slowStorageCall is a call of a fence that is answered after d.
func slowStorageCall(d time.Duration) callback {
	return func(ctx context.Context) error { return hangsBetween(0, d)(ctx) }
}

// One shard's storage is slow on every member, while the other shards succeed.
func TestSlowStorageCallOfOneShardFinishes(t *testing.T) {
	for _, took := range []time.Duration{10 * time.Second, 40 * time.Second, 5 * time.Minute} {
		withFleet(t, 16, func(f *fleet) {
			members := []service{f.serve("a", takes(0), takes(0)), f.serve("b", takes(0), takes(0))}
			f.want(30*time.Second, counts{"a": 8, "b": 8})
			for _, m := range members {
				f.send(m, time.Second, func(ctx context.Context) error { return slowStorageCall(0)(ctx) })
			}
			began := time.Now()
			attempts := 0
			slow := func(ctx context.Context, _ *ownership.Tenure) error {
				attempts++
				return slowStorageCall(took)(ctx)
			}
			for i := 0; members[i%2].Do(f.Context(), 0, slow) != nil; i++ {
				if time.Sleep(time.Second); time.Since(began) > time.Hour {
					f.Fatalf("a call of %v has not finished in %d attempts", took, attempts)
				}
			}
			f.Logf("a call of %v has finished in attempt %d, after %v", took, attempts, time.Since(began))
		})
	}
}

// settle waits until all shards have run under the same tenures for longer than a member remembers a failure, and returns when that
// began.
func (f *fleet) settle(limit time.Duration) time.Duration {
	f.Helper()
	began := time.Now()
	changed := began
	for grants := 0; time.Since(changed) < 12*time.Minute; time.Sleep(5 * time.Second) {
		for n := range f.size {
			if f.Running(n) == nil || f.Grants() != grants {
				changed = time.Now()
			}
		}
		grants = f.Grants()
		if changed.Sub(began) > limit {
			f.Fatalf("after %v and %d tenures, the shards still move or load: %v", limit, grants, f.Counts())
		}
	}
	return changed.Sub(began)
}

// slowLoads is a set whose loads have one slow call.
type slowLoads struct {
	took     time.Duration
	members  int
	requests bool // The loaded shards make quick calls.
}

// start lets the members join together if the seed is even, or else at random times.
func (c slowLoads) start(f *fleet, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range c.members {
		if seed%2 == 1 {
			time.Sleep(time.Duration(random.Int64N(int64(c.took))))
		}
		m := f.serve(fmt.Sprint(i), slowStorageCall(c.took), takes(0))
		if c.requests {
			f.send(m, 5*time.Second, slowStorageCall(0))
		}
	}
}

func TestSlowStorageCallsOfAllLoadsFinish(t *testing.T) {
	cases := []slowLoads{{40 * time.Second, 2, true}}
	if testutil.Full() {
		cases = nil
		for _, took := range []time.Duration{10 * time.Second, 40 * time.Second, 5 * time.Minute} {
			cases = append(cases, slowLoads{took, 2, false}, slowLoads{took, 2, true}, slowLoads{took, 4, false}, slowLoads{took, 4, true})
		}
	}
	first := testutil.Seed(t, 0)
	for _, c := range cases {
		for seed := range testutil.Sized[uint64](2, 4) {
			seed += first
			t.Run(fmt.Sprintf("calls of %v, %d members, requests %v, seed %d", c.took, c.members, c.requests, seed), func(t *testing.T) {
				withFleet(t, 16, func(f *fleet) {
					c.start(f, seed)
					f.Logf("settled after %v", f.settle(time.Minute+20*c.took))
					want := counts{}
					for i := range c.members {
						want[fmt.Sprint(i)] = f.size / c.members
					}
					f.want(0, want)
				})
			})
		}
	}
}

// Member a joins with slow loads, and so learns to tolerate silence. Later its packets are dropped.
func TestToleranceOfSilenceEnds(t *testing.T) {
	withFleet(t, 16, func(f *fleet) {
		var took atomic.Int64
		took.Store(int64(40 * time.Second))
		load := func(ctx context.Context) error { return slowStorageCall(time.Duration(took.Load()))(ctx) }
		b := f.serve("b", load, takes(0))
		f.send(b, time.Second, slowStorageCall(0))
		time.Sleep(time.Minute)
		a := f.serve("a", load, takes(0))
		f.settle(10 * time.Minute)
		took.Store(0)
		f.want(0, counts{"a": 8, "b": 8})
		f.send(a, time.Second, slowStorageCall(time.Hour))
		f.want(23*time.Second, counts{"b": 16})
	})
}

func TestFailingShardsDoNotDeposeTheLeaderThatRunsThem(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		ctx, monitor := storewatch.NewMonitor(f.Context(), storewatch.Callbacks{OnLimit: func(storewatch.Failure) { f.Error("the leader has failed") }})
		defer monitor.Close()
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		backend, err := memory.Shards(f.store, "a")
		testutil.Must(f, err)
		_ = shard.Run(ctx, backend, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			return outage.Retried.Call(ctx, func() bool { return true })
		})
	})
}
