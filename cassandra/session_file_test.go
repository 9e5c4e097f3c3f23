package cassandra

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/sessionfiletest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// process has its own connections and a session file.
type process struct {
	*fixture
	cfg Config
	db  *gocql.Session
}

func (s *fixture) newProcess(owner string) *process {
	cfg := Config{Keyspace: "app", Owner: owner, SessionFile: sessionfiletest.NewPath(s), Hooks: ownership.Hooks{}}
	return &process{s, cfg, session(s.T, s.c, cfg)}
}

func (p *process) open() *lease.Ownership {
	own, err := New(p.Context(), p.db, p.cfg)
	p.succeed(err)
	p.Cleanup(func() { _ = own.Close(context.Background()) })
	return own
}

func (p *process) hold(resource string) *lease.Ownership {
	own := p.open()
	_, err := own.Acquire(p.Context(), resource)
	p.succeed(err)
	return own
}

func (p *process) crash() {
	p.db.Close()
	sessionfiletest.Exit(p, p.cfg.SessionFile)
}

// endSessions returns the time at which it was called.
func (p *process) endSessions(want int) time.Time {
	p.Helper()
	called := time.Now()
	ended, err := EndSessions(p.Context(), p.session, p.cfg)
	if err != nil || len(ended) != want {
		p.Fatalf("EndSessions returned %v, %v; want %d sessions", ended, err, want)
	}
	return called
}

// waitFor starts an Acquire. The channel receives when it has succeeded.
func (s *fixture) waitFor(own *lease.Ownership, resource string) <-chan time.Time {
	granted := make(chan time.Time, 1)
	go func() {
		if t, err := own.Acquire(s.Context(), resource); err == nil {
			granted <- time.Now()
			_ = t.Release(s.Context())
		}
	}()
	return granted
}

func (s *fixture) wantWithin(limit time.Duration, from time.Time, event <-chan time.Time) {
	s.Helper()
	if took := (<-event).Sub(from); took < 0 || took > limit {
		s.Errorf("the takeover took %v, want at most %v", took, limit)
	}
}

func TestWaiterNoticesAnEndedSessionAtItsNextPoll(t *testing.T) {
	withSchema(t, func(s *fixture) {
		standby := s.newProcess("standby").open()
		for i, held := range []time.Duration{0, 100 * time.Millisecond, 2 * time.Second, 3 * time.Second, 20 * time.Second} {
			resource := fmt.Sprint("lock-", i)
			holder := s.newProcess("holder")
			holder.hold(resource)
			granted := s.waitFor(standby, resource)
			time.Sleep(50*time.Millisecond + held)
			if _, err := EndSessions(s.Context(), s.session, holder.cfg); !errors.Is(err, sessionfile.ErrInUse) {
				s.Errorf("for a live process, EndSessions returned %v", err)
			}
			holder.crash()
			s.wantWithin(600*time.Millisecond, holder.endSessions(1), granted)
			holder.endSessions(0)
		}
	})
}

func TestCrashedWaiterIsSkippedAtOnce(t *testing.T) {
	withSchema(t, func(s *fixture) {
		holder, first := s.newProcess("holder"), s.newProcess("first")
		holder.hold("lock")
		s.waitFor(first.open(), "lock")
		time.Sleep(time.Second)
		granted := s.waitFor(s.newProcess("second").open(), "lock")
		time.Sleep(2 * time.Second)
		first.crash()
		holder.crash()
		first.endSessions(1)
		s.wantWithin(time.Second, holder.endSessions(1), granted)
	})
}

func TestWaiterWithAnInboxNoticesAnEndedSession(t *testing.T) {
	withSchema(t, func(s *fixture) {
		standby := s.newProcess("standby").open()
		var holder *process
		var granted <-chan time.Time
		for i := range 3 {
			holder = s.newProcess("holder")
			holder.hold(fmt.Sprint("lock-", i))
			granted = s.waitFor(standby, fmt.Sprint("lock-", i))
		}
		time.Sleep(time.Minute)
		holder.crash()
		s.wantWithin(time.Second, holder.endSessions(1), granted)
	})
}

func TestOnlyAHolderWithAFileCostsMoreReads(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, withFile := range []bool{false, true} {
		withSchema(t, func(s *fixture) {
			holder := s.newProcess("holder")
			if !withFile {
				holder.cfg.SessionFile = ""
			}
			holder.hold("lock")
			const waiters, seconds = 8, 20
			for range waiters {
				s.waitFor(s.newProcess("standby").open(), "lock")
				time.Sleep(time.Second)
			}
			reads := s.c.Inject(cqlfake.Fault{Times: -1, Table: cqlname.SessionTable, Statement: regexp.MustCompile("^SELECT")})
			time.Sleep(seconds * time.Second)
			limit := waiters * 0.7
			if withFile {
				limit += 2 * 4.6
			}
			if rate := float64(reads.Hits()) / seconds; rate > limit {
				s.Errorf("with file %v: %.1f reads of sessions a second, want at most %.1f", withFile, rate, limit)
			}
		})
	}
}

func TestLockDelayAppliesAfterAProvenCrash(t *testing.T) {
	withSchema(t, func(s *fixture) {
		holder, standby := s.newProcess("holder"), s.newProcess("standby")
		standby.cfg.LockDelay = 5 * time.Second
		holder.hold("lock")
		granted := s.waitFor(standby.open(), "lock")
		time.Sleep(2 * time.Second)
		holder.crash()
		s.wantWithin(time.Second, holder.endSessions(1).Add(standby.cfg.LockDelay), granted)
	})
}

func TestSessionIsEndedOnSlowServers(t *testing.T) {
	withSchema(t, func(s *fixture) {
		holder := s.newProcess("holder")
		holder.cfg.Timing.TTL = 2 * time.Minute
		holder.hold("lock")
		holder.crash()
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Delay: 3 * time.Second, Times: -1})
		holder.endSessions(1)
	})
}

func TestEndSessionsResolvesAnUnknownOutcome(t *testing.T) {
	certificate := cqlfake.Fault{Statement: regexp.MustCompile("dead=true"), Answer: cqlfake.Timeout}
	for _, applied := range []bool{false, true} {
		withSchema(t, func(s *fixture) {
			holder := s.newProcess("holder")
			holder.hold("lock")
			holder.crash()
			fault := certificate
			fault.Times = -1
			s.c.Inject(fault)
			if ended, err := EndSessions(s.Context(), s.session, holder.cfg); ended != nil || !errors.Is(err, ownership.ErrUnknown) {
				s.Errorf("without an answer, EndSessions returned %v, %v", ended, err)
			}
			s.c.Heal()
			fault = certificate
			fault.Apply = applied
			s.c.Inject(fault)
			holder.endSessions(1)
			if h, err := s.newProcess("observer").open().Holder(s.Context(), "lock"); err != nil || !h.Vacant() {
				s.Errorf("Holder returned %+v, %v", h, err)
			}
		})
	}
}

func TestFailedHintIsReportedWithTheEndedSession(t *testing.T) {
	withSchema(t, func(s *fixture) {
		holder := s.newProcess("holder")
		holder.hold("lock")
		holder.crash()
		s.c.Inject(cqlfake.Fault{Times: -1, Table: cqlname.HintTable, Answer: cqlfake.Unavailable})
		ended, err := EndSessions(s.Context(), s.session, holder.cfg)
		if len(ended) != 1 || !strings.Contains(fmt.Sprint(err), "its session has ended") {
			s.Errorf("EndSessions returned %v, %v", ended, err)
		}
	})
}

func TestEndSessionsNeedsTheStoredSerialLevel(t *testing.T) {
	withSchema(t, func(s *fixture) {
		holder := s.newProcess("holder")
		holder.hold("lock")
		holder.crash()
		cfg := holder.cfg
		cfg.Serial, cfg.DataCenter = gocql.LocalSerial, "datacenter1"
		if ended, err := EndSessions(s.Context(), s.session, cfg); !errors.Is(err, ownership.ErrInvalid) {
			s.Errorf("EndSessions returned %v, %v", ended, err)
		}
	})
}

func TestCloseKeepsTheFileWhileWorkRuns(t *testing.T) {
	withSchema(t, func(s *fixture) {
		idle, working := s.newProcess("idle"), s.newProcess("working")
		own := idle.open()
		held, err := own.Acquire(s.Context(), "lock")
		s.succeed(err)
		s.succeed(errors.Join(held.Release(s.Context()), own.Close(s.Context())))
		idle.endSessions(0)

		if err := working.hold("lock").Close(s.timeout(time.Second)); !errors.Is(err, ownership.ErrDraining) {
			s.Fatalf("Close returned %v", err)
		}
		if ended, err := EndSessions(s.Context(), s.session, working.cfg); !errors.Is(err, sessionfile.ErrInUse) {
			s.Errorf("EndSessions returned %v, %v", ended, err)
		}
		working.crash()
		working.endSessions(1)
	})
}

func TestShardsMoveWhenTheSessionIsEnded(t *testing.T) {
	withSchema(t, func(s *fixture) {
		const size = 4
		var running atomic.Int32
		hasAll := make(chan time.Time, 1)
		join := func(p *process, work shard.Work) {
			backend, err := Shards(s.Context(), p.db, p.cfg)
			s.succeed(err)
			member, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: size}, work)
			s.succeed(err)
			s.Cleanup(func() { _ = member.Close(context.Background()) })
		}
		crashing := s.newProcess("crashing")
		join(crashing, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			<-ctx.Done()
			return nil
		})
		join(s.newProcess("steady"), func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			if running.Add(1) == size {
				hasAll <- time.Now()
			}
			<-ctx.Done()
			return nil
		})
		time.Sleep(10 * time.Second)
		crashing.crash()
		s.wantWithin(time.Second, crashing.endSessions(1), hasAll)
	})
}

func TestJobDoesNotWaitForTheResultOfAnExitedProcess(t *testing.T) {
	testutil.SkipIfShort(t)
	withSchema(t, func(s *fixture) {
		started := make(chan time.Time, 2)
		job := schedule.Job{Name: "report", Schedule: schedule.Every(time.Hour), Run: func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
			started <- time.Now()
			<-ctx.Done()
			return nil
		}}
		ctx, cancel := context.WithCancel(s.Context())
		var replicas sync.WaitGroup
		defer replicas.Wait()
		defer cancel()
		owners := map[string]*process{}
		for _, name := range []string{"a", "b"} {
			owners[name] = s.newProcess(name)
			own := owners[name].open()
			replicas.Go(func() { _ = schedule.Run(ctx, own, job) })
		}
		<-started
		time.Sleep(5 * time.Second)
		h, err := s.newProcess("observer").open().Holder(ctx, job.Name)
		s.succeed(err)
		owners[h.Owner.Name].crash()
		s.wantWithin(time.Second, owners[h.Owner.Name].endSessions(1), started)
	})
}
