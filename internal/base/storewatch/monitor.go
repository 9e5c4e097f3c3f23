package storewatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

// Limit is how long the work of a leader or job may fail before another process should try it.
const Limit = 30 * time.Second

// ErrNoSuccess matches the cause with which failing work is cancelled.
var ErrNoSuccess = errors.New("the work has had no success")

// Failure describes work that has reached the [Limit].
type Failure struct {
	Err     error // The last one.
	Lasted  time.Duration
	Retried bool // A fence is retrying Err, so the work has not seen it.
}

// Callbacks receive the findings of a [Monitor]. Only OnSuccess may be nil.
type Callbacks struct {
	OnLimit   func(Failure) // Called at most once in each Limit.
	OnWait    func(waited time.Duration, err error)
	OnSuccess func()
}

// Monitor notices that the work of one tenure has had errors and no success for [Limit]. Its rules are:
//
//  1. Only an error is a failure. A call that waits is reported, however long it takes.
//  2. The errors that the work gets form one series. The errors that a fence retries form one series for each [Server], from the
//     work's first call to it. So work that tries several servers in turn is not failing.
//  3. A success ends all series. That is an accepted write, a call of Progress, or running for Limit without an error or a wait.
//  4. An error that comes Limit after the beginning of its series reaches the limit.
//
// The success of work inside other work counts for both, and its failure only for itself. All methods are safe for concurrent use.
// Those that record evidence do nothing on a nil Monitor.
type Monitor struct {
	outer     *Monitor
	callbacks Callbacks
	calling   sync.WaitGroup
	open      context.Context // Ends at Close.
	close     func()

	mu          sync.Mutex
	firstError  time.Time             // Zero if the work has got none since its last success.
	firstCalls  map[*Server]time.Time // Since the last success.
	lastSuccess time.Time             // Of a write or Progress, or else the time of NewMonitor.
	lastLimit   time.Time
	quietSince  time.Time   // The last error, wait or start. Zero while the work does not run.
	quiet       *time.Timer // Fires Limit after quietSince.
}

type monitorKey struct{}

// NewMonitor returns a Monitor, and the context for its work. The caller must call Close.
func NewMonitor(ctx context.Context, callbacks Callbacks) (context.Context, *Monitor) {
	m := &Monitor{outer: MonitorOf(ctx), callbacks: callbacks, firstCalls: map[*Server]time.Time{}, lastSuccess: time.Now()}
	m.open, m.close = context.WithCancel(context.Background())
	return context.WithValue(ctx, monitorKey{}, m), m
}

// Supervised returns the context for work that has a supervisor of its own, such as shards that a leader runs.
func Supervised(ctx context.Context) context.Context {
	return context.WithValue(ctx, monitorKey{}, (*Monitor)(nil))
}

// MonitorOf returns the Monitor of a context, or nil.
func MonitorOf(ctx context.Context) *Monitor {
	if ctx == nil { // The fence refuses the call.
		return nil
	}
	m, _ := ctx.Value(monitorKey{}).(*Monitor)
	return m
}

// IsMonitorKey reports whether a context's Value method is being asked for its Monitor.
func IsMonitorKey(key any) bool { return key == monitorKey{} }

// Close waits for the callbacks, and the functions of Go. None is called afterwards.
func (m *Monitor) Close() {
	m.Stopped()
	m.mu.Lock()
	m.close()
	m.mu.Unlock()
	m.calling.Wait()
}

// Started records that the work runs. Only then does time without a failure count as a success.
func (m *Monitor) Started() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quietSince = time.Now()
	m.quiet = time.AfterFunc(Limit, m.checkQuiet)
}

// Stopped records that the work has returned.
func (m *Monitor) Stopped() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quietSince = time.Time{}
	if m.quiet != nil {
		m.quiet.Stop()
	}
}

// Succeeded records an accepted write or a call of Progress.
func (m *Monitor) Succeeded() {
	for ; m != nil; m = m.outer {
		m.mu.Lock()
		m.lastSuccess = time.Now()
		m.unlockAfterSuccess()
	}
}

// Failed records an error that the work has returned, or has got from a fence.
func (m *Monitor) Failed(err error) {
	if m == nil {
		return
	}
	m.mu.Lock()
	if m.firstError.IsZero() {
		m.firstError = time.Now()
	}
	m.unlockAfterFailure(Failure{Err: err, Lasted: time.Since(m.firstError)})
}

// Check records that a call has had no result since began, and applies the errors of its server. It reports whether there are any.
func (m *Monitor) Check(server *Server, began time.Time) (failing bool) {
	if m == nil {
		return false
	}
	outage := server.currentOutage()
	m.mu.Lock()
	if _, ok := m.firstCalls[server]; !ok {
		m.firstCalls[server] = began
	}
	since := slices.MaxFunc([]time.Time{outage.began, m.firstCalls[server], m.lastSuccess}, time.Time.Compare)
	m.unlockAfterFailure(Failure{Err: outage.err, Lasted: outage.last.Sub(since), Retried: true})
	return time.Since(outage.last) < Limit
}

// Go runs a probe that may outlast the fence's call. Its context ends at Close.
func (m *Monitor) Go(probe func(context.Context)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open.Err() == nil {
		m.calling.Go(func() { m.call(func() { probe(m.open) }) })
	}
}

// Idle returns the time since the last accepted write or call of Progress, or else since NewMonitor.
func (m *Monitor) Idle() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.lastSuccess)
}

// unlockAfterFailure applies rule 4. A wait comes as a Failure that has not lasted.
func (m *Monitor) unlockAfterFailure(f Failure) {
	if !m.quietSince.IsZero() {
		m.quietSince = time.Now()
		m.quiet.Reset(Limit)
	}
	if f.Lasted < Limit || time.Since(m.lastLimit) < Limit {
		m.mu.Unlock()
		return
	}
	m.lastLimit = time.Now()
	m.unlockAndCall(func() { m.callbacks.OnLimit(f) })
}

// unlockAfterSuccess applies rule 3.
func (m *Monitor) unlockAfterSuccess() {
	m.firstError = time.Time{}
	clear(m.firstCalls)
	m.unlockAndCall(m.callbacks.OnSuccess)
}

func (m *Monitor) checkQuiet() {
	m.mu.Lock()
	if m.quietSince.IsZero() || time.Since(m.quietSince) < Limit { // The timer fired while it was being stopped or reset.
		m.mu.Unlock()
		return
	}
	m.unlockAfterSuccess()
}

func (m *Monitor) unlockAndCall(callback func()) {
	if m.open.Err() != nil || callback == nil {
		m.mu.Unlock()
		return
	}
	m.calling.Add(1)
	m.mu.Unlock()
	defer m.calling.Done()
	m.call(callback)
}

// call recovers a panic of a hook or driver, because the caller can be a timer.
func (*Monitor) call(f func()) {
	_ = usercode.Recover(func() error {
		f()
		return nil
	})
}
