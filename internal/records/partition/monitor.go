package partition

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

const (
	// verifyInterval is how often the status in the claims log is compared with the one that was published.
	verifyInterval = 10 * time.Second
	// healthyAfter is how long a partition must wait for records before an earlier failure counts as ended.
	healthyAfter = 3 * time.Second
)

// monitor publishes the status until ctx ends, and a last time when stop is called. Only that last one shows the progress of a
// running partition. It runs in the background and leaves failures to its next attempt. Only awaitNonFinalStatus waits for it.
func (l *Loop) monitor(ctx context.Context) (stop func()) {
	publishers := make([]publisher, len(l.Inputs))
	return Repeat(ctx, l.changed, func(last bool) {
		current, progress := l.activity()
		l.checkHealth(progress)
		l.checkTimers()
		l.reportMissedPeriods()
		l.reportLongCall(current)
		for input, name := range l.Inputs {
			status := l.status(input, current)
			status.Token = l.Tenure.Token()
			publishers[input].publish(ctx, l.Log, name, status, last)
		}
		if !slices.ContainsFunc(publishers, publisher.mayBeFinal) {
			l.mayBeFinal.Store(false)
			l.published.Notify()
		}
	})
}

// call is the record or timer that the user's code has not finished. The zero value means that this is unknown.
type call struct {
	record *int64
	timer  sinkctl.Timer
}

// activity is Target.Activity, except that a record is not at fault while the timer before it runs.
func (l *Loop) activity() (current call, progress time.Time) {
	record, progress := l.Target.Activity()
	current.timer = l.RunningTimer()
	if current.timer == "" {
		current.record = record
	}
	return current, progress
}

// publisher writes the status of one input when it changes.
type publisher struct {
	published *sinkctl.Status
	verified  time.Time // when published was known to be in the claims log
}

func (p publisher) mayBeFinal() bool {
	return p.published == nil || p.published.LastState.Final || p.published.LastOffset.Final
}

func (p *publisher) publish(ctx context.Context, log sinkctl.Log, name string, status sinkctl.Status, last bool) {
	if time.Since(p.verified) >= verifyInterval { // a former owner's late write may have replaced it, or the log may be new
		p.published = sinkctl.StatusOf(log, name)
		p.verified = time.Now()
	}
	if status.State == "" || p.published != nil && sameStatus(*p.published, status, last) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, MinRequestTimeout)
	defer cancel()
	p.published = nil // after an error it is unknown
	if sinkctl.Publish(ctx, log, name, status) == nil {
		p.published = &status
		p.verified = time.Now()
	}
}

// checkHealth ends the failure of a partition that has no work, and counts a step without progress as a failure. A fence retries
// an outage without returning, so a member that cannot reach its database would otherwise keep its partitions.
func (l *Loop) checkHealth(progress time.Time) {
	progress = latest(progress, l.brokerWaits.last())
	l.mu.Lock()
	s := l.state
	idle := s.step == polling && time.Since(s.since) >= healthyAfter
	if idle && s.failure != nil && s.failure.record == nil { // a failing record is about to arrive
		l.failure = nil
	}
	outage := s.step == working && time.Since(latest(s.since, progress)) >= supervise.MaxStorageSilence
	if outage {
		l.unanswered = time.Now()
	}
	l.mu.Unlock()
	if idle && s.failure == nil {
		l.reportIdle()
	}
	if !outage {
		return
	}
	l.Supervisor.Silent(l.Number, latest(s.since, progress), latest(s.since, progress, s.unanswered))
	if !s.hasOutage() {
		l.Report(l.event(ownership.TroubleOutage, supervise.ErrNoResponse))
	}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// Repeat calls f in the background until ctx ends: at once, every second, when changed is notified, and a last time in stop.
func Repeat(ctx context.Context, changed <-chan struct{}, f func(last bool)) (stop func()) {
	stopping := make(chan struct{})
	var loop sync.WaitGroup
	loop.Go(func() {
		tick := time.Tick(time.Second)
		for last := false; ctx.Err() == nil; {
			f(last)
			if last {
				return
			}
			select {
			case <-tick:
			case <-changed:
			case <-stopping:
				last = true
			}
		}
	})
	return func() {
		close(stopping)
		loop.Wait()
	}
}

func sameStatus(was, is sinkctl.Status, exactly bool) bool {
	was.Version = is.Version
	if !exactly && is.State == sinkctl.Running && is.Since.IsZero() && was.Position != nil && is.Position != nil && was.Position.Next < is.Position.Next && !isFirstCommit(was) {
		advanced := *was.Position
		advanced.Next = is.Position.Next
		was.Position = &advanced
	}
	return reflect.DeepEqual(was, is)
}

// isFirstCommit reports whether progress after this status must be published. A later owner then knows that a missing offset
// has expired.
func isFirstCommit(was sinkctl.Status) bool { return was.Worker && was.Position.Next == 0 }
