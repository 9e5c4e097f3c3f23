package recipes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

const (
	period = 10 * time.Second
	apart  = 200 * time.Millisecond
)

// fleet is three schedulers in virtual time. Each starts a tick 200 ms after the one before it.
type fleet struct {
	t     *testing.T
	store *memory.Store
	start time.Time     // Of tick 0.
	work  time.Duration // How long a run takes.

	mu      sync.Mutex
	runs    map[int][]int // The replicas that ran each tick.
	running int
}

func newFleet(t *testing.T) *fleet {
	return &fleet{t: t, store: memory.NewStore(memory.StoreOptions{}), start: time.Now(), work: time.Millisecond, runs: map[int][]int{}}
}

func (f *fleet) open(replica int) (ownership.Ownership, *memory.Control) {
	name := fmt.Sprint("replica-", replica)
	own, control, err := memory.NewControlled(name, func(cfg *lease.Config) {
		cfg.Store = f.store.Client(name)
		cfg.Hooks = ownership.Hooks{}
	})
	testutil.Must(f.t, err)
	f.t.Cleanup(func() { own.Close(context.Background()) })
	return own, control
}

func (f *fleet) scheduler(replica int, option gocron.SchedulerOption) gocron.Scheduler {
	s, err := gocron.NewScheduler(option, gocron.WithStopTimeout(time.Minute))
	testutil.Must(f.t, err)
	first := gocron.WithStartDateTime(f.start.Add(period + time.Duration(replica)*apart))
	_, err = s.NewJob(gocron.DurationJob(period), gocron.NewTask(f.run, replica), gocron.WithStartAt(first))
	testutil.Must(f.t, err)
	return s
}

func (f *fleet) run(replica int) {
	f.mu.Lock()
	tick := int(time.Since(f.start) / period)
	f.runs[tick] = append(f.runs[tick], replica)
	if f.running > 0 && f.runs[tick-1][0] != replica {
		f.t.Errorf("replica %d starts tick %d while the previous leader's job runs", replica, tick)
	}
	f.running++
	f.mu.Unlock()
	time.Sleep(f.work)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running--
}

// elect starts the replicas so that replica 0 leads. It returns that replica's controls.
func (f *fleet) elect() (control *memory.Control, shutDown func()) {
	for replica := range 3 {
		own, c := f.open(replica)
		elector := new(Elector)
		s := f.scheduler(replica, gocron.WithDistributedElector(elector))
		ctx, cancel := context.WithCancel(f.t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := elector.Run(ctx, own, "cron", s); !errors.Is(err, context.Canceled) {
				f.t.Errorf("replica %d: %v", replica, err)
			}
		})
		stop := func() {
			cancel()
			running.Wait()
		}
		f.t.Cleanup(stop)
		if replica == 0 {
			control, shutDown = c, stop
		}
		time.Sleep(time.Second)
	}
	return control, shutDown
}

func (f *fleet) sleepUntil(tick int, after time.Duration) {
	time.Sleep(time.Until(f.start.Add(time.Duration(tick)*period + after)))
}

// want checks how often each of some ticks has run.
func (f *fleet) want(first, last, least, most int) {
	f.t.Helper()
	f.sleepUntil(last, period/2)
	f.mu.Lock()
	defer f.mu.Unlock()
	for tick := first; tick <= last; tick++ {
		if n := len(f.runs[tick]); n < least || n > most {
			f.t.Errorf("tick %d ran on the replicas %v, want %d to %d runs", tick, f.runs[tick], least, most)
		}
	}
}

func TestEachTickRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.elect()
		f.want(1, 20, 1, 1)
	})
}

func TestHandoverRepeatsNoTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		_, shutDown := f.elect()
		f.sleepUntil(3, 2*time.Millisecond) // The other schedulers have yet to start this tick.
		shutDown()
		f.want(1, 10, 1, 1)
	})
}

func TestShutdownKeepsTheLeadUntilTheJobReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.work = period * 3 / 2
		_, shutDown := f.elect()
		f.sleepUntil(1, time.Second)
		shutDown()
		f.want(2, 2, 0, 0)
		f.want(3, 5, 1, 1)
	})
}

func TestAnotherReplicaTakesOverFromAnUnreachableLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		control, _ := f.elect()
		f.want(1, 2, 1, 1)
		control.Store().Cut()
		defer control.Heal()
		f.want(3, 4, 0, 1)
		f.want(5, 10, 1, 1)
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.runs[10][0] == 0 {
			t.Error("the unreachable replica still runs the job")
		}
	})
}

func TestRunEndsWhenItsOwnershipCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		own, _ := f.open(0)
		elector := new(Elector)
		time.AfterFunc(period*3/2, func() { own.Close(context.Background()) })
		err := elector.Run(t.Context(), own, "cron", f.scheduler(0, gocron.WithDistributedElector(elector)))
		if !errors.Is(err, ownership.ErrClosed) || elector.IsLeader(t.Context()) == nil {
			t.Errorf("Run returned %v, and IsLeader %v", err, elector.IsLeader(t.Context()))
		}
		f.want(1, 1, 1, 1)
		f.want(2, 3, 0, 0)
	})
}

// locker is the obvious gocron.Locker.
type locker struct{ own ownership.Ownership }

type lock struct{ *ownership.Tenure }

func (l locker) Lock(ctx context.Context, key string) (gocron.Lock, error) {
	t, err := l.own.TryAcquire(ctx, key)
	return lock{t}, err
}

func (l lock) Unlock(ctx context.Context) error { return l.Release(ctx) }

func TestLockerRepeatsEachTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		for replica := range 3 {
			own, _ := f.open(replica)
			s := f.scheduler(replica, gocron.WithDistributedLocker(locker{own}))
			s.Start()
			defer s.Shutdown()
		}
		f.want(1, 5, 3, 3)
	})
}
