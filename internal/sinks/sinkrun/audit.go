package sinkrun

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

const (
	auditInterval = 15 * time.Second
	// auditTimeout ends a read on a dead connection. It is long, so that a slow server can answer.
	auditTimeout = 30 * time.Second
	// samples is how many partitions of other members an audit compares.
	samples = 4
	// lastingAfter gives the owner of such a partition two audits to notice a restore by itself.
	lastingAfter = 2 * auditInterval
)

// auditor finds the disagreements that no takeover and no write would reveal. It sends one read at a time, so it adds little load
// to a slow server. It ignores failed reads, because the next audit repeats them and the writes report an outage.
type auditor struct {
	sink       *Sink
	superseded wake.Signal // A write has shown that the database may have lost commits.
	stopped    chan struct{}

	mu      sync.Mutex
	running map[*target]context.CancelCauseFunc

	suspect suspect // Only run uses it.
}

// suspect is another member's partition whose position in this process's database is behind.
type suspect struct {
	name  string
	since time.Time
	// committed is the commit when the suspicion began. A database that only lags will reach it.
	committed sinkctl.Position
}

func newAuditor(s *Sink) *auditor {
	return &auditor{sink: s, superseded: wake.NewSignal(), stopped: make(chan struct{}), running: map[*target]context.CancelCauseFunc{}}
}

func (a *auditor) run(ctx context.Context) {
	defer close(a.stopped)
	for tick := time.Tick(auditInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-a.superseded:
			a.checkOwn(ctx)
		case <-tick:
			a.checkOwn(ctx)
			a.checkOthers(ctx)
		}
	}
}

// wait returns when run has returned. It has a deadline, because lib/pq ignores the context while its server does not answer.
func (a *auditor) wait(deadline time.Time) error {
	select {
	case <-a.stopped:
		return nil
	case <-time.After(max(time.Second, time.Until(deadline))):
		return errors.New("a read of the database has not returned within Kafka.Timing.Drain; nothing is lost, so let the process exit")
	}
}

// watch returns a context that ends with partition.ErrRestart if the database loses the target's position.
func (a *auditor) watch(ctx context.Context, t *target) (_ context.Context, release func()) {
	ctx, restart := context.WithCancelCause(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running[t] = restart
	return ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.running, t)
		restart(nil)
	}
}

func (a *auditor) snapshot() map[*target]context.CancelCauseFunc {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.running)
}

// read returns nil if the database has no position.
func (a *auditor) read(ctx context.Context, topic string, number int32) (stored *sinkpos.Position, err error) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	err = usercode.Call(func() error { // The Cassandra sink calls Config.Partition.
		stored, err = a.sink.Read(ctx, topic, number)
		return err
	})
	return stored, err
}

// checkOwn restarts each partition whose position the database has lost. Its Load then reports what it finds behind the fence.
func (a *auditor) checkOwn(ctx context.Context) {
	for t, restart := range a.snapshot() {
		expected := t.loop.Position(0) // A write between these two steps can only raise the stored offset.
		stored, err := a.read(ctx, t.p.Topic(), t.p.ID())
		if err == nil && (stored == nil || stored.TopicID != expected.TopicID || stored.Next < expected.Next) {
			restart(partition.ErrRestart)
		}
	}
}

// checkOthers finds members that use another database. No takeover does that while the partitions stay where they are.
func (a *auditor) checkOthers(ctx context.Context) {
	own := map[string]bool{}
	var t *target
	for t = range a.snapshot() {
		own[t.name()] = true
	}
	if t == nil {
		return
	}
	if a.suspect.name != "" && !own[a.suspect.name] && a.confirm(ctx, t) {
		return
	}
	a.suspect = suspect{}
	names, _ := sinkctl.Partitions(ctx, t.control)
	names = slices.DeleteFunc(names, func(name string) bool {
		return own[name] || !t.control.Consumes(path.Dir(name))
	})
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names[:min(samples, len(names))] {
		if committed, stored := a.compare(ctx, t, name); lacks(t.control, name, stored, committed) {
			a.suspect = suspect{name: name, since: time.Now(), committed: committed}
			return
		}
	}
}

// confirm reports whether the suspect is still behind, and tells the operator if that has lasted.
func (a *auditor) confirm(ctx context.Context, t *target) bool {
	name := a.suspect.name
	committed, stored := a.compare(ctx, t, name)
	if !lacks(t.control, name, stored, committed) || !lacks(t.control, name, stored, a.suspect.committed) {
		return false
	}
	last := cmp.Or(sinkctl.DisagreementOf(t.control, name), &sinkctl.Disagreement{})
	isPublished := last.IsRecurring() && time.Since(last.Time) < sinkctl.RecurringFor/2 // Each write lengthens the claims log.
	if time.Since(a.suspect.since).Round(time.Second) >= lastingAfter && !isPublished {
		found := sinkctl.Disagreement{Committed: committed.Next, Count: max(last.Count+1, sinkctl.RecurringCount)}
		found.Stored = cmp.Or(stored, &sinkpos.Position{}).Next
		t.reportDisagreement(ctx, name, found)
	}
	return true
}

// compare reads the commit of a running partition, and then its stored position. committed is zero if either is unknown.
func (a *auditor) compare(ctx context.Context, t *target, name string) (committed sinkctl.Position, stored *sinkpos.Position) {
	if status := sinkctl.StatusOf(t.control, name); status == nil || status.State != sinkctl.Running {
		return sinkctl.Position{}, nil
	}
	topic := path.Dir(name)
	number, _ := strconv.ParseInt(path.Base(name), 10, 32)
	bounded, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	committed, err := t.control.ReadMark(bounded, topic, int32(number))
	if err == nil {
		stored, err = a.read(ctx, topic, int32(number))
	}
	if err != nil {
		return sinkctl.Position{}, nil
	}
	return committed, stored
}
