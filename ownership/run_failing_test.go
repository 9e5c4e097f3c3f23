package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

type work = func(context.Context, *ownership.Tenure) error

// service is the replicas of one leader, and their hook.
type service struct {
	t     *testing.T
	store *memory.Store
	exit  func() // Of ExitOnLoss. If it is nil, an exit fails the test.

	mu         sync.Mutex
	history    outage.History
	leaders    []string
	troubles   []ownership.TroubleEvent
	recoveries []time.Time
}

func withService(t *testing.T, test func(*testing.T, *service)) {
	synctest.Test(t, func(t *testing.T) { test(t, &service{t: t, store: memory.NewStore(memory.StoreOptions{})}) })
}

func (s *service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *service) OnTransition(e ownership.Transition) {
	if e.From == ownership.Acquiring && e.To == ownership.Held {
		s.locked(func() {
			s.history.Tenures = append(s.history.Tenures, time.Now())
			s.leaders = append(s.leaders, e.Tenure.Owner().Name)
		})
	}
}

func (s *service) OnTrouble(e ownership.TroubleEvent) {
	s.locked(func() { s.troubles = append(s.troubles, e) })
}

func (s *service) OnRecovery(ownership.RecoveryEvent) {
	s.locked(func() { s.recoveries = append(s.recoveries, time.Now()) })
}

// open returns a replica with ExitOnLoss.
func (s *service) open(name string) ownership.Ownership {
	exit := ownership.ExitOnLoss{OnSuspect: true, Exit: func(int) {
		if s.exit == nil {
			s.t.Errorf("%s has exited", name)
			return
		}
		s.exit()
	}}
	own, err := memory.New(name, func(c *lease.Config) {
		c.Store = s.store.Client(name)
		c.Hooks = ownership.Hooks{s, exit}
	})
	testutil.Must(s.t, err)
	s.t.Cleanup(func() { _ = own.Close(context.Background()) })
	return own
}

// start runs a replica until the test ends.
func (s *service) start(name string, body work) {
	done := run(s.t.Context(), s.open(name), body)
	s.t.Cleanup(func() { wantMatch(s.t, <-done, context.Canceled) })
	synctest.Wait()
}

// write is an accepted write, as the fences report it.
func (s *service) write(ctx context.Context) {
	_, _ = writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return fence.Accepted, nil })
	s.locked(func() { s.history.Writes = append(s.history.Writes, time.Now()) })
}

// writer returns a leader's function that writes once a second. Before each write it calls a dependency, which fails while isDown.
func (s *service) writer(kind outage.Kind, isDown func() bool) work {
	return func(ctx context.Context, _ *ownership.Tenure) error {
		for {
			if err := kind.Call(ctx, isDown); err != nil {
				return err
			}
			s.write(ctx)
			if err := retry.Sleep(ctx, time.Second); err != nil {
				return err
			}
		}
	}
}

func (s *service) wantLeaders(want ...string) {
	s.t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if fmt.Sprint(s.leaders) != fmt.Sprint(want) {
		s.t.Errorf("the leaders were %v, want %v", s.leaders, want)
	}
}

func always() bool { return true }

func idle(ctx context.Context, _ *ownership.Tenure) error {
	<-ctx.Done()
	return nil
}

// Each seed gives one replica or all of them one of the five outages of package outage. In the 1,000 seeds of TENURE_SIZE=long, a
// standby wrote within 42 s. If all replicas failed, the work resumed within 14 s of the outage's end.
func TestLeadersWithAFailingDependency(t *testing.T) {
	seeds := uint64(30)
	if testutil.Long(t) {
		seeds = 1000
	}
	var replaced, resumed time.Duration
	first := testutil.Seed(t, 1)
	for seed := first; seed < first+seeds; seed++ {
		withService(t, func(t *testing.T, s *service) {
			random := rand.New(rand.NewPCG(seed, 0))
			kind := outage.Kinds[seed%uint64(len(outage.Kinds))]
			replicas := 1 + random.IntN(4)
			hasStandby := replicas > 1 && random.IntN(2) == 0
			began := time.Now().Add(time.Second + time.Duration(random.Int64N(int64(time.Minute))))
			ended := began.Add(time.Minute + time.Duration(random.Int64N(int64(2*time.Minute))))
			for i := range replicas {
				s.start(fmt.Sprint("r", i), s.writer(kind, func() bool {
					return (i == 0 || !hasStandby) && time.Now().After(began) && time.Now().Before(ended)
				}))
			}
			time.Sleep(time.Until(ended) + time.Minute)
			s.mu.Lock()
			defer s.mu.Unlock()
			if err := s.history.Check(began, ended, hasStandby); err != nil {
				t.Errorf("TENURE_SEED=%d, %s on %d replicas: %v", seed, kind, replicas, err)
			}
			if hasStandby {
				replaced = max(replaced, s.history.LongestPause(began))
			}
			resumed = max(resumed, s.history.Resumed(ended))
		})
	}
	testutil.Figure(t, "%d seeds; replaced within %.1f s; resumed within %.1f s", seeds, replaced.Seconds(), resumed.Seconds())
}

func TestRunSeesCallsUnderTheContextsOfItsTenure(t *testing.T) {
	for _, contextOf := range []func(*ownership.Tenure) context.Context{(*ownership.Tenure).Context, (*ownership.Tenure).CommitContext} {
		withService(t, func(t *testing.T, s *service) {
			s.start("sick", func(ctx context.Context, tenure *ownership.Tenure) error {
				watched, stop := ctxutil.CancelWith(contextOf(tenure), ctx)
				defer stop()
				return outage.Retried.Call(watched, always)
			})
			s.start("healthy", idle)
			time.Sleep(outage.ReplacedIn)
			s.wantLeaders("sick", "healthy")
		})
	}
}

func TestLeaderThatSucceedsStays(t *testing.T) {
	failAfter := func(ctx context.Context, d time.Duration) error { return errors.Join(errDenied, retry.Sleep(ctx, d)) }
	repeat := func(step func(ctx context.Context)) func(*service) work {
		return func(*service) work {
			return func(ctx context.Context, _ *ownership.Tenure) error {
				for retry.Sleep(ctx, time.Second) == nil {
					step(ctx)
				}
				return nil
			}
		}
	}
	for name, body := range map[string]func(*service) work{
		"a write between errors": func(s *service) work {
			return func(ctx context.Context, _ *ownership.Tenure) error {
				s.write(ctx)
				return failAfter(ctx, time.Second)
			}
		},
		"progress between errors": func(*service) work {
			return func(ctx context.Context, t *ownership.Tenure) error {
				t.Progress()
				return failAfter(ctx, time.Second)
			}
		},
		"rare errors": func(*service) work {
			return func(ctx context.Context, _ *ownership.Tenure) error { return failAfter(ctx, 31*time.Second) }
		},
		"reads that are retried": func(*service) work {
			var server storewatch.Server
			return repeat(func(ctx context.Context) {
				defer storewatch.Watch(ctx, &server, "the database")()
				server.Failed(time.Now(), outage.ErrDown)
				_ = retry.Sleep(ctx, 2*time.Second)
				server.Answered()
			})(nil)
		},
		"a long write with rare errors": func(*service) work {
			return func(ctx context.Context, _ *ownership.Tenure) error {
				var server storewatch.Server
				defer storewatch.Watch(ctx, &server, "the database")()
				for retry.Sleep(ctx, 31*time.Second) == nil {
					server.Failed(time.Now(), outage.ErrDown)
				}
				return nil
			}
		},
		"writes that time out while they wait": repeat(func(ctx context.Context) { outage.WaitUntilDeadline(ctx, 2*time.Second) }),
		"writes that time out behind a long one": func(*service) work {
			return func(ctx context.Context, t *ownership.Tenure) error {
				var server storewatch.Server
				defer storewatch.WatchWithoutProbe(ctx, &server, "the long write")()
				return repeat(func(ctx context.Context) {
					ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
					defer cancel()
					defer storewatch.WatchWithoutProbe(ctx, &server, "a short write")()
					<-ctx.Done()
				})(nil)(ctx, t)
			}
		},
		"eight tenants, of which the first four are down": func(s *service) work {
			tenants := make(outage.Tenants, 8)
			return repeat(func(ctx context.Context) { tenants.Serve(ctx, 4, 10*time.Second, s.write) })(s)
		},
		"writes that their function refuses": repeat(func(ctx context.Context) { _ = writeguard.ReportFailure(ctx, errBody) }),
		"writes that their caller cancels": repeat(func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			_ = writeguard.ReportFailure(ctx, ownership.ErrUnknown)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.start("first", body(s))
				s.start("second", idle)
				time.Sleep(5 * time.Minute)
				s.wantLeaders("first")
			})
		})
	}
}

func TestLeaderThatWaitsIsReportedAndStays(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("waiting", func(ctx context.Context, tenure *ownership.Tenure) error {
			outage.WaitUntilDeadline(ctx, 5*time.Minute)
			s.write(ctx)
			return idle(ctx, tenure)
		})
		s.start("standby", idle)
		time.Sleep(10 * time.Minute)
		s.wantLeaders("waiting")
		var reports []string
		for _, e := range s.troubles {
			reports = append(reports, fmt.Sprint(e.Kind, " ", e.Waited))
		}
		if got := strings.Join(reports, ", "); got != "waiting 1m0s, waiting 2m0s, waiting 4m0s" || len(s.recoveries) != 1 {
			t.Errorf("the reports are %q, with %d recoveries", got, len(s.recoveries))
		}
	})
}

func TestLeaderWithShortDeadlinesIsReplaced(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("sick", func(ctx context.Context, _ *ownership.Tenure) error {
			for tenants := make(outage.Tenants, 1); ctx.Err() == nil; {
				tenants.Serve(ctx, 1, 700*time.Millisecond, s.write)
			}
			return nil
		})
		s.start("healthy", idle)
		time.Sleep(outage.ReplacedIn)
		s.wantLeaders("sick", "healthy")
	})
}

func TestLeaderGetsMoreTimeAfterEachCancellation(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var turns []time.Duration
		s.start("lone", func(ctx context.Context, _ *ownership.Tenure) error {
			began := time.Now()
			defer s.locked(func() { turns = append(turns, time.Since(began).Round(storewatch.Limit)) })
			make(outage.Tenants, 2).Serve(ctx, 1, 100*time.Second, s.write)
			return outage.Retried.Call(ctx, always)
		})
		time.Sleep(4 * time.Minute)
		s.locked(func() {
			// The third turn writes after 100 s, which resets the limit.
			if got := fmt.Sprint(turns); got != "[30s 1m0s 2m0s]" || len(s.history.Writes) != 1 {
				t.Errorf("the turns took %s, with %d writes", got, len(s.history.Writes))
			}
		})
	})
}

func TestLeaderThatReturnsItsErrorsGetsNoMoreTime(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("a", s.writer(outage.Refused, always))
		s.start("b", s.writer(outage.Refused, always))
		time.Sleep(5*storewatch.Limit - time.Second)
		s.wantLeaders("a", "b", "a", "b", "a")
	})
}

// The backoff between two attempts is no success, even if it makes their errors more than 30 s apart.
func TestBackoffIsNoSuccess(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("sick", func(ctx context.Context, _ *ownership.Tenure) error {
			return errors.Join(errDenied, retry.Sleep(ctx, storewatch.Limit-time.Millisecond))
		})
		s.start("healthy", idle)
		time.Sleep(2*storewatch.Limit + 5*time.Second)
		s.wantLeaders("sick", "healthy")
	})
}

func TestFailingLeaderKeepsItsTenureUntilItsWorkReturns(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		finish := make(chan struct{})
		s.start("sick", func(ctx context.Context, tenure *ownership.Tenure) error {
			_ = outage.Retried.Call(ctx, always)
			<-finish
			if state := tenure.State(); state != ownership.Held {
				t.Errorf("the tenure is %v before its work has returned", state)
			}
			return nil
		})
		s.start("healthy", idle)
		time.Sleep(44 * time.Second) // The work is cancelled after 30 s.
		s.wantLeaders("sick")
		close(finish)
		time.Sleep(time.Second)
		s.wantLeaders("sick", "healthy")
	})
}

func TestFailingLeaderThatIgnoresItsCancellationLosesItsTenure(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var exited atomic.Bool
		s.exit = func() { exited.Store(true) }
		finish := make(chan struct{})
		defer close(finish)
		var sick atomic.Pointer[ownership.Tenure]
		s.start("sick", func(ctx context.Context, tenure *ownership.Tenure) error {
			sick.Store(tenure)
			_ = outage.Hung.Call(ctx, always)
			<-finish
			return nil
		})
		s.start("healthy", func(ctx context.Context, tenure *ownership.Tenure) error {
			wantMatch(t, sick.Load().Err(), ownership.ErrLost, ownership.ErrStalled)
			if !exited.Load() || time.Now().Before(sick.Load().Deadline()) {
				t.Error("the standby leads before ExitOnLoss, or before the safe deadline")
			}
			return idle(ctx, tenure)
		})
		time.Sleep(time.Minute + time.Second)
		s.wantLeaders("sick", "healthy")
		time.Sleep(time.Minute)
		s.locked(func() {
			if len(s.recoveries) > 0 {
				t.Errorf("the hung work has recovered at %v", s.recoveries)
			}
		})
	})
}

func TestANewTenureIsNoRecoveryOfTheStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testutil.Warnings
		own := openMemory(t, ownership.NewLogHook(log.Logger()))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		err := ownership.Run(ctx, own, "leader", func(ctx context.Context, _ *ownership.Tenure) error { return outage.Retried.Call(ctx, always) })
		wantMatch(t, err, context.DeadlineExceeded)
		if text := log.String(); strings.Contains(text, "recovered") || !strings.Contains(text, "releases the resource") {
			t.Errorf("the log is:\n%s", text)
		}
	})
}

// A standby of a release without lock queues polls the resource.
func TestFailingLeaderLetsAStandbyWithoutAQueueWin(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("sick", s.writer(outage.Refused, always))
		standby := s.open("polling")
		for deadline := time.Now().Add(outage.ReplacedIn); time.Now().Before(deadline); time.Sleep(2 * time.Second) {
			if tenure, err := standby.TryAcquire(t.Context(), "shard-7"); err == nil {
				defer tenure.Release(t.Context())
				break
			}
		}
		s.wantLeaders("sick", "polling")
	})
}

func TestCloseEndsTheWaitForASuccessor(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		own := s.open("lone")
		done := run(t.Context(), own, s.writer(outage.Hung, always))
		time.Sleep(storewatch.Limit + time.Second)
		done.running(t)
		began := time.Now()
		testutil.Must(t, own.Close(t.Context()))
		wantMatch(t, <-done, ownership.ErrClosed)
		if waited := time.Since(began); waited > 500*time.Millisecond {
			t.Errorf("Run returned %v after Close", waited)
		}
		s.wantLeaders("lone")
	})
}

func TestInnerFailuresDoNotDeposeALeader(t *testing.T) {
	for _, kind := range outage.Kinds {
		withService(t, func(t *testing.T, s *service) {
			inner := openMemory(t)
			s.start("outer", func(ctx context.Context, _ *ownership.Tenure) error {
				return ownership.Run(ctx, inner, "tenant", s.writer(kind, always))
			})
			s.start("standby", idle)
			time.Sleep(5 * time.Minute)
			s.wantLeaders("outer")
			if len(s.troubles) > 0 {
				t.Errorf("%s: the outer leader has reported %+v", kind, s.troubles)
			}
		})
	}
}

func TestRecoveryIsReportedOnlyAfterASuccess(t *testing.T) {
	for name, c := range map[string]struct {
		succeed func(*service, context.Context, *ownership.Tenure)
		takes   time.Duration
	}{
		"write":    {succeed: func(s *service, ctx context.Context, _ *ownership.Tenure) { s.write(ctx) }},
		"progress": {succeed: func(_ *service, _ context.Context, t *ownership.Tenure) { t.Progress() }},
		"no error": {succeed: func(*service, context.Context, *ownership.Tenure) {}, takes: storewatch.Limit},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				repaired := time.Now().Add(90 * time.Second)
				var working atomic.Pointer[time.Time]
				s.start("lone", func(ctx context.Context, tenure *ownership.Tenure) error {
					if err := outage.TimedOut.Call(ctx, func() bool { return time.Now().Before(repaired) }); err != nil {
						return err
					}
					working.Store(new(time.Now()))
					c.succeed(s, ctx, tenure)
					return idle(ctx, tenure)
				})
				time.Sleep(5 * time.Minute)
				s.mu.Lock()
				defer s.mu.Unlock()
				if want := working.Load().Add(c.takes); len(s.recoveries) != 1 || !s.recoveries[0].Equal(want) {
					t.Errorf("recovered at %v, want only at %v", s.recoveries, want)
				}
				for i, e := range s.troubles {
					if e.Attempt != i+1 || e.Kind != ownership.TroubleWorkFailed || !errors.Is(e.Err, outage.ErrDown) {
						t.Errorf("report %d is %+v", i+1, e)
					}
				}
			})
		})
	}
}

func TestRetriedErrorsAreNotBlamedOnTheWork(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.start("sick", s.writer(outage.Hung, always))
		s.start("healthy", idle)
		time.Sleep(outage.ReplacedIn)
		s.mu.Lock()
		defer s.mu.Unlock()
		const want = "the dependency is unreachable: the work has had no success for 30s, so this process releases the resource and queues again"
		if len(s.troubles) != 1 || s.troubles[0].Kind != ownership.TroubleOutage || s.troubles[0].Err.Error() != want {
			t.Errorf("the reports are %+v", s.troubles)
		}
	})
}
