package quarantine

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const never = time.Duration(math.MaxInt64)

// service is one replica that owns every shard, and restarts after each crash, by default after a TTL.
type service struct {
	*testing.T
	store hint.Memory
	size  int
	build string
	down  time.Duration
	// crashAfter returns how long a shard runs before it crashes the process.
	crashAfter func(shard int) time.Duration
	lifetime   func() time.Duration

	mu        sync.Mutex
	guard     *Guard
	crashes   []time.Time
	started   map[int]time.Time
	starts    int
	longest   time.Duration // between two starts of a shard
	convicted map[int][]time.Duration
}

func withService(t *testing.T, size int, test func(*service)) {
	synctest.Test(t, func(t *testing.T) {
		test(&service{
			T:          t,
			size:       size,
			build:      "first",
			down:       16 * time.Second,
			crashAfter: func(int) time.Duration { return never },
			lifetime:   func() time.Duration { return never },
			started:    map[int]time.Time{},
			convicted:  map[int][]time.Duration{},
		})
	})
}

func (s *service) makeFatal(after time.Duration, shards ...int) {
	s.crashAfter = func(shard int) time.Duration {
		if slices.Contains(shards, shard) {
			return after
		}
		return never
	}
}

// mortalStore drops the writes of a crashed process.
type mortalStore struct {
	hint.Store
	crashed atomic.Bool
}

func (m *mortalStore) PutHint(ctx context.Context, h hint.Hint) error {
	if m.crashed.Load() {
		return nil
	}
	return m.Store.PutHint(ctx, h)
}

// run ends with a clean exit.
func (s *service) run(d time.Duration) {
	ctx, cancel := context.WithTimeout(s.Context(), d)
	defer cancel()
	for ctx.Err() == nil {
		s.runProcess(ctx)
		_ = retry.Sleep(ctx, s.down)
	}
}

func (s *service) runProcess(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	store := &mortalStore{Store: &s.store}
	g := New(ownership.Timing{}.WithDefaults())
	s.record(func() { s.guard = g })
	defer g.Start(Config{Store: store, Build: s.build, Self: ownership.NewOwner("a"), Warn: func(error) {}})(context.Background())
	crashAfter := func(d time.Duration) {
		if retry.Sleep(ctx, d) == nil && !store.crashed.Swap(true) {
			s.record(func() { s.crashes = append(s.crashes, time.Now()) })
			cancel()
		}
	}
	var running sync.WaitGroup
	for shard := range s.size {
		running.Go(func() {
			time.Sleep(time.Duration(shard) * time.Microsecond) // A fixed order makes the runs repeatable.
			if s.admit(ctx, g, shard) == nil {
				crashAfter(s.crashAfter(shard))
				g.Leave(ctx, shard)
			}
		})
	}
	crashAfter(s.lifetime())
	running.Wait()
}

func (s *service) admit(ctx context.Context, g *Guard, shard int) error {
	held := func(h Hold) string {
		if h.Err() != nil {
			s.record(func() { s.convicted[shard] = append(s.convicted[shard], time.Until(h.Until).Round(15*time.Second)) })
		}
		return ""
	}
	tenure := ownership.NewDriver(ownership.DriverConfig{Resource: "shard", Token: 1}).Tenure()
	if err := g.Admit(ctx, Work{Shard: shard, Tenure: tenure, Held: held, Report: func(ownership.TroubleEvent) {}}); err != nil {
		return err
	}
	s.record(func() {
		if last, ok := s.started[shard]; ok {
			s.longest = max(s.longest, time.Since(last))
		}
		s.starts++
		s.started[shard] = time.Now()
	})
	return nil
}

func (s *service) record(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *service) wantConvicted(want ...int) {
	s.Helper()
	if got := slices.Sorted(maps.Keys(s.convicted)); !slices.Equal(got, want) {
		s.Errorf("shards %v were quarantined, want %v", got, want)
	}
}

// wantAllRun runs a repaired service.
func (s *service) wantAllRun(within time.Duration) {
	s.Helper()
	s.makeFatal(0)
	s.lifetime = func() time.Duration { return never }
	clear(s.started)
	s.run(within)
	if len(s.started) != s.size {
		s.Errorf("%d of %d shards run after %v", len(s.started), s.size, within)
	}
}

func TestOnlyFatalShardsAreQuarantined(t *testing.T) {
	for _, c := range []struct {
		size         int
		fatal        []int
		after, bound time.Duration
	}{
		{1, []int{0}, 0, 2 * time.Minute},
		{12, []int{11}, 0, 2 * time.Minute},
		{50, []int{47}, 0, 160 * time.Second},
		{12, []int{7}, 3 * time.Second, 160 * time.Second},
		{12, []int{7}, 5 * time.Second, 150 * time.Second},
		{12, []int{3, 4}, 0, 3 * time.Minute},
		{12, []int{0, 5, 9}, 0, 4 * time.Minute},
		{12, []int{7}, 20 * time.Second, 6 * time.Minute},
	} {
		t.Run(fmt.Sprint(c.size, c.fatal, c.after), func(t *testing.T) {
			withService(t, c.size, func(s *service) {
				began := time.Now()
				s.makeFatal(c.after, c.fatal...)
				s.run(c.bound + 2*time.Minute)
				s.wantConvicted(c.fatal...)
				last := s.crashes[len(s.crashes)-1]
				s.Logf("%d crashes in %v", len(s.crashes), last.Sub(began))
				maps.DeleteFunc(s.started, func(_ int, at time.Time) bool { return !at.After(last) })
				if last.Sub(began) > c.bound || len(s.started) != c.size-len(c.fatal) {
					s.Errorf("%d shards run after the last crash, which must come within %v", len(s.started), c.bound)
				}
			})
		})
	}
}

func TestDelayGrows(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(150 * time.Minute)
		if got, want := fmt.Sprint(s.convicted), "map[2:[5m0s 10m0s 20m0s 40m0s 1h0m0s 1h0m0s]]"; got != want {
			s.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestQuickSearchIsFollowedByShortQuarantines(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.down = time.Second
		s.makeFatal(0, 2)
		s.run(10 * time.Minute)
		if got, want := fmt.Sprint(s.convicted), "map[2:[15s 30s 1m0s 5m0s 10m0s]]"; got != want {
			s.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestQuarantineOutlastsARestartButNotANewBuild(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(3 * time.Minute)
		crashes := len(s.crashes)
		s.run(time.Minute)
		if len(s.crashes) != crashes {
			s.Error("a restart has ended the quarantine")
		}
		s.build = "second"
		s.wantAllRun(time.Minute)
		s.build = "first"
		s.wantAllRun(time.Second) // The hints of the crashed processes no longer count.
	})
}

func TestQuarantineOutlastsTheCleanExitOfAnotherProcess(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(3 * time.Minute)
		crashes := len(s.crashes)
		time.AfterFunc(40*time.Second, func() {
			other := New(ownership.Timing{}.WithDefaults())
			other.Configure(Config{Store: &s.store, Build: s.build, Self: ownership.NewOwner("b")})
			other.End(s.Context())
		})
		s.run(50 * time.Second)
		s.run(10 * time.Second)
		if len(s.crashes) != crashes {
			s.Error("the exit has ended the quarantine")
		}
	})
}

func TestLiftEndsAQuarantine(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(3 * time.Minute)
		time.AfterFunc(time.Second, func() { s.record(func() { s.guard.Lift(2) }) })
		s.wantAllRun(10 * time.Second)
	})
}

func TestCleanExitEndsASeriesOfCrashes(t *testing.T) {
	withService(t, 12, func(s *service) {
		for range 3 {
			s.makeFatal(0, 0)
			s.run(time.Second)
			s.wantAllRun(100 * time.Millisecond)
		}
	})
}

func TestTwoCrashesInARowDelayNoShard(t *testing.T) {
	withService(t, 12, func(s *service) {
		s.lifetime = func() time.Duration { return time.Second }
		s.run(20 * time.Second)
		if len(s.crashes) != 2 {
			s.Fatalf("%d crashes, want 2", len(s.crashes))
		}
		s.wantAllRun(100 * time.Millisecond)
	})
}

func TestCleanExitsAreNoCrashes(t *testing.T) {
	withService(t, 12, func(s *service) {
		for range 6 {
			s.wantAllRun(100 * time.Millisecond)
		}
	})
}

func TestCrashesAtAFixedAgeQuarantineNothing(t *testing.T) {
	for _, size := range []int{1, 12} {
		for _, age := range []time.Duration{500, 2000, 5000, 12_000, 25_000, 60_000} {
			withService(t, size, func(s *service) {
				s.lifetime = func() time.Duration { return age * time.Millisecond }
				s.run(8 * time.Minute)
				s.wantConvicted()
				s.longest = max(s.longest, time.Since(s.started[0]))
				if s.longest > 90*time.Second {
					s.Errorf("crashes after %d ms: a shard did not start for %v", age, s.longest)
				}
			})
		}
	}
}

func TestMostShardsStartDespiteRandomCrashes(t *testing.T) {
	testutil.FullOnly(t)
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	for _, limit := range []time.Duration{3 * time.Second, 10 * time.Second, 40 * time.Second} {
		withService(t, 12, func(s *service) {
			s.lifetime = func() time.Duration { return time.Duration(random.Int64N(int64(limit))) }
			s.run(time.Hour)
			percent := 100 * s.starts / s.size / (len(s.crashes) + 1)
			s.Logf("%d crashes within %v: %d %% of the shards started; one did not for %v", len(s.crashes), limit, percent, s.longest)
			if percent < 60 {
				s.Error("want at least 60 %")
			}
		})
	}
}

func TestQuarantineEndsIfTheCrashesContinue(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(2 * time.Minute)
		s.wantConvicted(2)
		s.makeFatal(0)
		s.lifetime = func() time.Duration { return 20 * time.Second }
		clear(s.started)
		s.run(200 * time.Second)
		if len(s.started) != s.size {
			s.Errorf("only %v have started", s.started)
		}
	})
}

func TestCrashesThatFollowEveryShardQuarantineNothing(t *testing.T) {
	testutil.SkipIfShort(t)
	withService(t, 12, func(s *service) {
		s.crashAfter = func(int) time.Duration { return 0 }
		s.run(25 * time.Minute)
		s.wantConvicted()
		s.wantAllRun(30 * time.Second)
	})
}

func TestUnrelatedCrashCostsOneTrial(t *testing.T) {
	withService(t, 4, func(s *service) {
		s.makeFatal(0, 2)
		s.run(3 * time.Minute)
		crashes := len(s.crashes)
		next := time.Minute
		s.lifetime = func() time.Duration {
			lifetime := next
			next = never
			return lifetime
		}
		s.run(4 * time.Minute)
		if got := len(s.crashes) - crashes; got != 2 {
			s.Errorf("%d further crashes, want the unrelated one and that of a trial", got)
		}
	})
}

// slowStore needs a second for each write.
type slowStore struct{ hint.Memory }

func (s *slowStore) PutHint(ctx context.Context, h hint.Hint) error {
	time.Sleep(time.Second)
	return s.Memory.PutHint(ctx, h)
}

// Each next owner reads as soon as Leave has returned.
func TestQuickHandoversDelayNoShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store slowStore
		for i := range 6 {
			g := New(ownership.Timing{}.WithDefaults())
			defer g.Start(Config{Store: &store, Self: ownership.NewOwner("a"), Warn: func(error) {}})(context.Background())
			<-g.Request(0)
			if admitted, _ := g.State(0); !admitted {
				t.Fatalf("the shard waits after %d handovers", i)
			}
			began := time.Now()
			g.Leave(t.Context(), 0)
			if i == 0 && time.Since(began) > 0 {
				t.Error("a shard without crashes has waited for a write")
			}
		}
	})
}

func TestConvictionWithTwoCrashesHolds(t *testing.T) {
	withService(t, 2, func(s *service) {
		const value = `{"v":1,"groups":[{"seq":9,"expires":9000000000000,"crashes":2,"within":1,"discounted":true,"waits":1,` +
			`"trials":3,"alone":true,"builds":"first","delays":1,"shards":[[1,1]]}]}`
		testutil.Must(s, s.store.PutHint(s.Context(), hint.Hint{Key: "earlier", Value: value, Version: 1, TTL: time.Hour}))
		s.run(time.Minute)
		if got, want := fmt.Sprint(s.convicted), "map[1:[10m0s]]"; got != want || s.starts != 1 {
			s.Errorf("got %s and %d starts, want %s and one", got, s.starts, want)
		}
	})
}

func TestOtherVersionsAreIgnored(t *testing.T) {
	const format = `{"v":%d,"groups":[{"seq":1,"expires":9000000000000,"crashes":2,"shards":[[%[1]d,%[1]d]]}]}`
	got := decode(map[string]string{"a": fmt.Sprintf(format, 1), "b": fmt.Sprintf(format, 2), "c": "{"}, time.Now())
	if len(got) != 1 || got[1].Crashes != 2 {
		t.Errorf("got %v", got)
	}
}
