// Package overload asks for one lock faster than it can be granted. The adapters' tests run it in virtual time and on real
// servers.
package overload

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Hold is how long each grant is held.
const Hold = 20 * time.Millisecond

// Load describes the calls of some processes.
type Load struct {
	Name      string
	Processes int
	// Every is the time between two calls, over all processes. If it is 0, each process has one caller, which asks again after Pause.
	Every   time.Duration
	Pause   time.Duration
	Timeout time.Duration
	// Cancel ends a call by cancellation, as a client does that disconnects. The call's context then has no deadline.
	Cancel bool
	// Run uses ownership.Run in place of Acquire and Release.
	Run bool
}

// Loads all exceed what one lock can serve.
var Loads = []Load{
	{Name: "one process", Processes: 1, Every: 5 * time.Millisecond, Timeout: time.Second},
	{Name: "16 processes", Processes: 16, Every: 5 * time.Millisecond, Timeout: time.Second},
	{Name: "cancelled calls", Processes: 4, Every: 2 * time.Millisecond, Timeout: 500 * time.Millisecond, Cancel: true},
	{Name: "Run", Processes: 1, Every: 5 * time.Millisecond, Timeout: time.Second, Run: true},
	{Name: "Run in 16 processes", Processes: 16, Every: 5 * time.Millisecond, Timeout: time.Second, Run: true},
	{Name: "immediate retries", Processes: 16, Timeout: 50 * time.Millisecond},
	{Name: "retries after a pause", Processes: 16, Timeout: 300 * time.Millisecond, Pause: 25 * time.Millisecond},
}

// Result counts the calls that ended within a run.
type Result struct {
	Grants   []int // of each process
	Rate     float64
	Timeouts int
	InTime   float64 // the rate of holds that ended before their call's context
}

// Usual returns the load of the same processes when no call times out.
func (l Load) Usual() Load {
	return Load{Name: l.Name, Processes: l.Processes, Timeout: time.Minute, Run: l.Run}
}

// Play runs the load for d. Each of the others is a process with one caller, which asks again at once and has a timeout of
// one second. The result lists their grants last.
func (l Load) Play(t testing.TB, processes []ownership.Ownership, resource string, d time.Duration, others ...ownership.Ownership) Result {
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	r := &run{t: t, ctx: ctx, resource: resource, grants: make([]atomic.Int64, l.Processes+len(others))}
	var calls sync.WaitGroup
	for i, own := range others {
		calls.Go(func() { r.repeat(Load{Timeout: time.Second}, own, l.Processes+i) })
	}
	if l.Every == 0 {
		for i, own := range processes[:l.Processes] {
			calls.Go(func() { r.repeat(l, own, i) })
			time.Sleep(l.Pause) // Processes that all pause at once would leave the lock idle.
		}
	} else {
		random := rand.New(rand.NewPCG(1, 2))
		began := time.Now()
		for n := 0; ctx.Err() == nil; n++ {
			i := random.IntN(l.Processes)
			calls.Go(func() { r.call(l, processes[i], i) })
			time.Sleep(time.Until(began.Add(time.Duration(n+1) * l.Every)))
		}
	}
	calls.Wait()

	result := Result{Timeouts: int(r.timeouts.Load()), InTime: float64(r.inTime.Load()) / d.Seconds()}
	for i := range r.grants {
		n := int(r.grants[i].Load())
		result.Grants = append(result.Grants, n)
		result.Rate += float64(n) / d.Seconds()
	}
	return result
}

type run struct {
	t        testing.TB
	ctx      context.Context
	resource string
	holders  atomic.Int64
	grants   []atomic.Int64
	timeouts atomic.Int64
	inTime   atomic.Int64
}

func (r *run) repeat(l Load, own ownership.Ownership, process int) {
	for r.ctx.Err() == nil && !r.t.Failed() {
		r.call(l, own, process)
		time.Sleep(l.Pause)
	}
}

func (r *run) call(l Load, own ownership.Ownership, process int) {
	ctx, cancel := l.context(r.ctx)
	defer cancel()
	held := false
	work := func(ctx context.Context, _ *ownership.Tenure) error {
		held = true
		r.hold(process)
		if ctx.Err() == nil {
			r.inTime.Add(1)
		}
		return nil
	}
	var err error
	if l.Run {
		err = ownership.Run(ctx, own, r.resource, work)
	} else {
		err = acquireAndRelease(ctx, own, r.resource, work)
	}
	switch {
	case err != nil && (ctx.Err() == nil || !errors.Is(err, ctx.Err())):
		r.t.Errorf("a call failed with %q, and the error of its context is %v", err, ctx.Err())
	case !held && r.ctx.Err() == nil:
		r.timeouts.Add(1)
	}
}

func (l Load) context(parent context.Context) (context.Context, context.CancelFunc) {
	if !l.Cancel {
		return context.WithTimeout(parent, l.Timeout)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	time.AfterFunc(l.Timeout, cancel)
	return ctx, cancel
}

func (r *run) hold(process int) {
	if r.ctx.Err() == nil {
		r.grants[process].Add(1)
	}
	if r.holders.Add(1) > 1 {
		r.t.Errorf("two calls hold %s", r.resource)
	}
	time.Sleep(Hold)
	r.holders.Add(-1)
}

func acquireAndRelease(ctx context.Context, own ownership.Ownership, resource string, work func(context.Context, *ownership.Tenure) error) error {
	t, err := own.Acquire(ctx, resource)
	if err != nil {
		return err
	}
	return errors.Join(work(ctx, t), t.Release(context.WithoutCancel(ctx)))
}

// Check plays a load beside its usual load, alone and then with one more process. The lock must keep 0.8 of its rate, and
// serve every process. It needs l.Processes+1 processes, and uses resource as a prefix.
func (l Load) Check(t testing.TB, processes []ownership.Ownership, resource string, d time.Duration) (ratio float64) {
	t.Helper()
	if l.Pause > 0 { // A process keeps its place only from its second timeout, which takes part of a short run.
		d *= 3
	}
	usual := l.Usual().Play(t, processes, resource+"/usual", d)
	alone := l.Play(t, processes, resource+"/alone", d)
	if alone.Timeouts == 0 {
		t.Errorf("no call timed out, so the lock was not overloaded")
	}
	ratio = alone.Rate / usual.Rate
	if ratio < 0.8 {
		t.Errorf("the overloaded lock was granted %.1f times a second, against %.1f without timeouts", alone.Rate, usual.Rate)
	}
	if l.Every > 0 && !l.Cancel && alone.InTime < 0.8*usual.InTime {
		t.Errorf("%.1f holds a second ended before their call's timeout, against %.1f", alone.InTime, usual.InTime)
	}

	// The first call that times out reveals the overload, so the processes get equal turns only after that.
	shared := l.Play(t, processes, resource+"/shared", d, processes[l.Processes])
	fairShare := shared.Rate * (d - 2*l.Timeout).Seconds() / float64(len(shared.Grants))
	least := fairShare / 2
	if l.Pause > 0 { // A process loses its place if its turn comes during a pause, so its share varies.
		least = 0
	}
	for _, n := range shared.Grants {
		if float64(n) < least {
			t.Errorf("the processes got %v grants; the last one has one caller", shared.Grants)
			break
		}
	}
	t.Logf("%.1f grants a second, %.1f in time, against %.1f; beside another process: %v", alone.Rate, alone.InTime, usual.Rate, shared.Grants)
	return ratio
}
