package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// epoch is when the virtual time of a test starts.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// fleet is the replicas of one job, in virtual time.
type fleet struct {
	t     *testing.T
	store *memory.Store
	job   schedule.Job
	stall time.Duration
	// pauseHookDelay is how long OnDue takes to report a pause.
	pauseHookDelay time.Duration
	// work is called by each attempt. Nil succeeds at once.
	work func(ctx context.Context, a attempt) error

	mu       sync.Mutex
	attempts []attempt
	troubles []ownership.TroubleEvent
	due      map[string]schedule.DueEvent // By replica.
}

type attempt struct {
	replica string
	tick    time.Duration // Since epoch, like began.
	began   time.Duration
	tenure  *ownership.Tenure
}

func bubble(t *testing.T, period time.Duration, test func(*testing.T, *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, &fleet{
			t:     t,
			store: memory.NewStore(memory.StoreOptions{}),
			job:   schedule.Job{Name: "report", Schedule: schedule.Every(period)},
			due:   map[string]schedule.DueEvent{},
		})
	})
}

func (f *fleet) OnTrouble(e ownership.TroubleEvent) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.troubles = append(f.troubles, e)
}

func (f *fleet) OnDue(e schedule.DueEvent) {
	if e.Paused {
		time.Sleep(f.pauseHookDelay)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.due[e.Owner.Name] = e
}

type replica struct {
	store  *memory.Store
	own    *lease.Ownership
	offset atomic.Int64 // Of its wall clock.
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func (f *fleet) start(name string) *replica { return f.startWithClock(name, 0) }

func (f *fleet) startWithClock(name string, offset time.Duration) *replica {
	r := &replica{store: f.store.Client(name), done: make(chan struct{})}
	r.offset.Store(int64(offset))
	var err error
	r.own, err = memory.New(name, func(c *lease.Config) {
		c.Store = r.store
		c.Hooks = ownership.Hooks{f}
		c.Timing.Stall = f.stall
	})
	if err != nil {
		f.t.Fatal(err)
	}
	job := f.job
	job.Run = func(ctx context.Context, t *ownership.Tenure, tick time.Time) error {
		a := attempt{replica: name, tick: tick.Sub(epoch), began: time.Since(epoch), tenure: t}
		f.mu.Lock()
		f.attempts = append(f.attempts, a)
		f.mu.Unlock()
		if f.work == nil {
			return nil
		}
		return f.work(ctx, a)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	go func() {
		defer close(r.done)
		r.err = schedule.RunWithClock(ctx, r.own, job, func() time.Time { return time.Now().Add(time.Duration(r.offset.Load())) })
	}()
	f.t.Cleanup(r.stop)
	synctest.Wait()
	return r
}

// stop is an orderly shutdown.
func (r *replica) stop() {
	r.cancel()
	<-r.done
	_ = r.own.Close(context.Background()) // It fails after a crash.
}

// crash ends the replica without a further request reaching the store.
func (r *replica) crash() {
	r.store.Cut()
	r.cancel()
}

// until sleeps until the given time after epoch.
func until(d time.Duration) {
	time.Sleep(time.Until(epoch.Add(d)))
	synctest.Wait()
}

func (f *fleet) all() []attempt {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.attempts)
}

// wantTicks checks the tick of every attempt so far, as a number of units.
func (f *fleet) wantTicks(unit time.Duration, want ...int) {
	f.t.Helper()
	var got []int
	for _, a := range f.all() {
		got = append(got, int(a.tick/unit))
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("attempted ticks %v, want %v\n%s", got, want, f.troubleText())
	}
}

func (f *fleet) troubleText() (text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.troubles {
		text += fmt.Sprintf("%s: %v\n", e.Owner.Name, e.Err)
	}
	return text
}

// reported returns the errors of a type that OnTrouble has received.
func reported[E error](f *fleet) (errs []E) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.troubles {
		if err, ok := errors.AsType[E](e.Err); ok {
			errs = append(errs, err)
		}
	}
	return errs
}

// count returns how many reported errors match target.
func (f *fleet) count(target error) (n int) {
	for _, err := range reported[error](f) {
		if errors.Is(err, target) {
			n++
		}
	}
	return n
}

func (f *fleet) wantNoTrouble() {
	f.t.Helper()
	if text := f.troubleText(); text != "" {
		f.t.Fatalf("unexpected trouble:\n%s", text)
	}
}

func (f *fleet) wantDue(replica string, want time.Duration) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := f.due[replica].Due.Sub(epoch); got != want {
		f.t.Fatalf("at %v the job is due at %v for %s, want %v", time.Since(epoch), got, replica, want)
	}
}

// sequence returns from, from+1, …, to.
func sequence(from, to int) (s []int) {
	for i := from; i <= to; i++ {
		s = append(s, i)
	}
	return s
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

var errWork = errors.New("the work failed")

// failAfter returns work that fails for the ticks after a time.
func failAfter(limit time.Duration) func(context.Context, attempt) error {
	return func(_ context.Context, a attempt) error {
		if a.tick > limit {
			return errWork
		}
		return nil
	}
}
