package shard_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

const ttl = 15 * time.Second

func TestConformance(t *testing.T) {
	shardtest.Run(t, func(t *testing.T, test func(*testing.T, shardtest.Open)) {
		synctest.Test(t, func(t *testing.T) {
			store := memory.NewStore(memory.StoreOptions{})
			test(t, func(owner string, hooks ownership.Hooks) shard.Backend {
				backend, err := memory.Shards(store, owner, func(c *lease.Config) { c.Hooks = hooks })
				testutil.Must(t, err)
				return backend
			})
		})
	})
}

// fleet is the members of one set, in virtual time.
type fleet struct {
	*testing.T
	*shardtest.Ledger
	size  int
	work  shard.Work
	store *memory.Store
}

type process struct {
	*shard.Member
	store *memory.Store
}

func withFleet(t *testing.T, size int, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		ledger := shardtest.NewLedger(t)
		test(&fleet{t, ledger, size, ledger.Work, memory.NewStore(memory.StoreOptions{})})
	})
}

func (f *fleet) join(name string, cfg shard.Config, opts ...memory.Option) process {
	p := process{store: f.store.Client(name)}
	backend, err := memory.Shards(p.store, name, opts...)
	testutil.Must(f, err)
	cfg.Name, cfg.Size = "set", f.size
	p.Member, err = shard.Join(f.Context(), backend, cfg, f.work)
	testutil.Must(f, err)
	f.Cleanup(func() {
		p.store.Heal()
		_ = p.Close(context.Background())
	})
	return p
}

type counts = map[string]int

func (f *fleet) want(after time.Duration, want counts) {
	f.Helper()
	time.Sleep(after)
	if got := f.Counts(); !maps.Equal(got, want) {
		f.Fatalf("after %v: %v, want %v", after, got, want)
	}
}

func TestWeightsAndCaps(t *testing.T) {
	withFleet(t, 100, func(f *fleet) {
		f.join("capped", shard.Config{MaxShards: 20, Weight: 9})
		f.want(time.Second, counts{"capped": 20})
		f.join("small", shard.Config{})
		f.join("large", shard.Config{Weight: 3})
		f.want(10*time.Second, counts{"capped": 20, "small": 20, "large": 60})
	})
}

func TestMembersThatStartTogetherCauseOneRebalance(t *testing.T) {
	withFleet(t, 256, func(f *fleet) {
		want := counts{}
		for i := range 8 {
			f.join(fmt.Sprint(i), shard.Config{})
			want[fmt.Sprint(i)] = 32
			time.Sleep(500 * time.Millisecond)
		}
		if f.want(10*time.Second, want); f.Grants() != 256+224 {
			t.Errorf("%d moves, want 224", f.Grants()-256)
		}
	})
}

func TestCrashAndReturn(t *testing.T) {
	withFleet(t, 64, func(f *fleet) {
		a := f.join("a", shard.Config{})
		f.join("b", shard.Config{})
		f.want(10*time.Second, counts{"a": 32, "b": 32})
		a.store.Cut()
		f.want(ttl+time.Second, counts{"b": 64})
		a.store.Heal()
		f.want(10*time.Second, counts{"a": 32, "b": 32})
	})
}

func TestAMemberThatKeepsFreezingGetsOneShard(t *testing.T) {
	withFleet(t, 64, func(f *fleet) {
		a := f.join("a", shard.Config{})
		f.join("b", shard.Config{})
		for round := range 20 {
			time.Sleep(10 * time.Second)
			if n := f.Counts()["a"]; round >= 3 && n > 1 {
				f.Fatalf("it has %d shards after %d freezes", n, round)
			}
			a.store.Cut()
			time.Sleep(20 * time.Second)
			a.store.Heal()
		}
		f.want(11*time.Minute, counts{"a": 32, "b": 32})
	})
}

func TestAMemberStaysSickAfterACommonOutage(t *testing.T) {
	withFleet(t, 12, func(f *fleet) {
		end := time.Now().Add(3 * time.Minute)
		f.work = func(ctx context.Context, s int, t *ownership.Tenure) error {
			if t.Owner().Name == "sick" || time.Now().Before(end) {
				return errors.New("the database is down")
			}
			return f.Work(ctx, s, t)
		}
		for _, name := range []string{"a", "b", "sick"} {
			f.join(name, shard.Config{})
		}
		time.Sleep(time.Until(end) + 32*time.Second)
		if got := f.Counts(); got["a"]+got["b"] != 12 {
			f.Errorf("32 s after the outage: %v", got)
		}
	})
}

func TestRepeatedOutagesOfTheBackendKeepTheSharesEven(t *testing.T) {
	withFleet(t, 12, func(f *fleet) {
		members := []process{f.join("a", shard.Config{}), f.join("b", shard.Config{}), f.join("c", shard.Config{})}
		outage := func() {
			time.Sleep(30 * time.Second)
			for _, m := range members {
				m.store.Cut()
			}
			time.Sleep(25 * time.Second)
			for _, m := range members {
				m.store.Heal()
				time.Sleep(2 * time.Second)
			}
		}
		for range 4 {
			outage()
			f.want(10*time.Second, counts{"a": 4, "b": 4, "c": 4})
		}
		outage()
		f.join("d", shard.Config{})
		f.want(10*time.Second, counts{"a": 3, "b": 3, "c": 3, "d": 3})
	})
}

func TestMaxMoves(t *testing.T) {
	withFleet(t, 30, func(f *fleet) {
		var stopping atomic.Int32
		f.work = func(ctx context.Context, s int, t *ownership.Tenure) error {
			_ = f.Work(ctx, s, t)
			if n := stopping.Add(1); n > 2 && f.Context().Err() == nil {
				f.Errorf("%d shards move at once", n)
			}
			time.Sleep(time.Second)
			stopping.Add(-1)
			return nil
		}
		a := f.join("a", shard.Config{MaxMoves: 2})
		f.want(time.Second, counts{"a": 30})
		f.join("b", shard.Config{})
		f.join("c", shard.Config{})
		f.want(20*time.Second, counts{"a": 10, "b": 10, "c": 10})
		testutil.Must(f, a.Drain(f.Context()))
	})
}

func TestFrozenReceiverGetsNothingAndDoesNotBlockDrain(t *testing.T) {
	withFleet(t, 64, func(f *fleet) {
		a := f.join("a", shard.Config{})
		f.want(time.Second, counts{"a": 64})
		f.join("b", shard.Config{}).store.Cut()
		f.want(5*time.Second, counts{"a": 64})
		ctx, cancel := context.WithTimeout(f.Context(), 7*time.Second)
		defer cancel()
		testutil.Must(f, a.Drain(ctx))
	})
}

func TestOthersCoverForAMemberThatCannotClaim(t *testing.T) {
	withFleet(t, 64, func(f *fleet) {
		f.join("a", shard.Config{})
		f.want(time.Second, counts{"a": 64})
		b := f.join("b", shard.Config{})
		b.store.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Reject, Times: 1 << 30})
		for range 100 {
			if time.Sleep(100 * time.Millisecond); f.Counts()["a"] < 64-16 {
				f.Fatalf("%v: the member keeps asking for shards", f.Counts())
			}
		}
		f.want(time.Second, counts{"a": 64})
		b.store.Heal()
		f.want(2*ttl, counts{"a": 32, "b": 32})
	})
}

func TestWorkThatIgnoresItsContextLosesTheShard(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		f.work = func(_ context.Context, s int, t *ownership.Tenure) error { return f.Work(f.Context(), s, t) }
		a := f.join("a", shard.Config{})
		f.want(time.Second, counts{"a": 2})
		f.join("b", shard.Config{})
		f.want(ttl+5*time.Second, counts{"a": 2}) // Timing.Drain has passed, but not the safe deadline
		f.want(ttl, counts{"a": 1, "b": 1})
		if err := a.Close(f.Context()); !errors.Is(err, ownership.ErrDraining) {
			f.Errorf("Close: %v", err)
		}
	})
}

func TestFinishedWorkKeepsItsShardUnderAWatchdog(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		var calls atomic.Int32
		f.work = func(context.Context, int, *ownership.Tenure) error { calls.Add(1); return nil }
		a := f.join("a", shard.Config{}, func(c *lease.Config) { c.Timing.Stall = 5 * time.Second })
		time.Sleep(time.Minute)
		if route, _ := a.Lookup(0); calls.Load() != 1 || route.Token != 1 {
			f.Errorf("%d calls, route %v", calls.Load(), route)
		}
	})
}

func TestIdleRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, size := range []int{64, 10_000} {
		withFleet(t, size, func(f *fleet) {
			a := f.join("a", shard.Config{})
			requests := func() (n int) {
				for _, count := range a.store.Counts() {
					n += count
				}
				return n
			}
			f.want(time.Minute, counts{"a": size}) // the audit has started
			synctest.Wait()
			before := requests()
			for s := range size {
				if _, ok := a.Lookup(s); !ok || requests() != before {
					f.Fatalf("Lookup(%d) failed or sent a request", s)
				}
			}
			time.Sleep(time.Minute)
			rate := float64(requests()-before) / 60
			if testutil.Figure(f, "%d shards, %.1f requests a second", size, rate); rate > 5 {
				f.Error("want at most 5")
			}
		})
	}
}

// After random joins, drains, outages and lost answers, the set balances again. The ledger checks exclusion throughout.
func TestRandomFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	for seed := range uint64(12) {
		withFleet(t, 60, func(f *fleet) {
			r := rand.New(rand.NewPCG(seed, 0))
			var live []process
			for step := range 25 {
				if len(live) < 3 || len(live) < 6 && r.IntN(3) == 0 {
					live = append(live, f.join(fmt.Sprint(step), shard.Config{}))
				}
				switch i := r.IntN(len(live)); r.IntN(5) {
				case 0:
					live[i].store.Cut()
				case 1:
					live[i].store.Heal()
				case 2:
					ctx, cancel := context.WithTimeout(f.Context(), 3*time.Second)
					_, _ = live[i].Drain(ctx), live[i].Close(f.Context())
					cancel()
					live = slices.Delete(live, i, i+1)
				default:
					op := []memory.Op{memory.OpClaim, memory.OpRelease, memory.OpRenew}[r.IntN(3)]
					live[i].store.Inject(memory.Fault{Op: op, Mode: []memory.Mode{memory.Lose, memory.LoseAnswer}[r.IntN(2)], Times: 1 + r.IntN(30)})
				}
				time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
			}
			want := counts{}
			for _, p := range append(live, f.join("last", shard.Config{})) {
				p.store.Heal()
				if len(want) < 6 { // 60 is divisible by 1 to 6
					want[p.Owner().Name] = 60 / min(6, len(live)+1)
				} else {
					testutil.Must(f, p.Close(f.Context()))
				}
			}
			f.Log("seed", seed)
			f.want(3*ttl, want)
		})
	}
}
