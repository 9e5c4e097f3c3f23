package lockqueue

import (
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Request is a request of this process, and then its grant.
//
//	sent → read back → earliest in its queue → Held → work ended → tombstone
type Request struct {
	m        *Member
	session  *session
	attempt  string
	resource string
	gaps     int // The log's gaps before the request was sent.
	sent     time.Time
	changed  wake.Signal

	// Guarded by Member.mu.
	token      ownership.Token // 0 until the request is read back.
	latency    time.Duration   // Until it was read back.
	invalid    error           // Why the request must be withdrawn.
	driver     *ownership.Driver
	proveAfter time.Time // Only a renewal sent at or after this time confirms the tenure.
	afterFree  func()
}

// invalidate marks the matching requests as invalid and wakes their callers. It returns those that have a tenure, for
// lose. The caller holds mu.
func (m *Member) invalidate(cause error, match func(*Request) bool) (granted []*Request) {
	for _, r := range m.requests {
		if match(r) {
			r.invalidate(cause)
			if r.driver != nil {
				granted = append(granted, r)
			}
		}
	}
	return granted
}

// invalidate keeps r from being granted. The caller holds mu.
func (r *Request) invalidate(cause error) {
	if r.invalid == nil {
		r.invalid = cause
	}
	r.changed.Notify()
}

// lose ends tenures at once. Their requests stay in the log until the work has ended.
func lose(granted []*Request, cause error) {
	for _, r := range granted {
		r.driver.Lose(cause)
	}
}

// withdraw gives up r and calls done when it has left the log. A request that was not read back yet may never arrive,
// or may arrive after a tombstone, so onChange removes it if it does.
func (m *Member) withdraw(r *Request, done func(error)) {
	m.mu.Lock()
	delete(m.requests, r.attempt)
	delete(m.waiting, r)
	if r.driver != nil {
		delete(m.granted, r.driver.Tenure())
	}
	inLog := r.token != 0
	afterFree := r.afterFree
	if inLog {
		m.removals.Add(claimlog.RequestKey(r.attempt), done) // Under mu, so that Close sees the request or its removal.
	}
	m.changed.Notify()
	m.mu.Unlock()
	if !inLog && done != nil {
		done(nil)
	}
	if afterFree != nil {
		afterFree()
	}
}

// RequestOf returns the request of a tenure that m granted, or nil if there is none or its work has ended.
func (m *Member) RequestOf(t *ownership.Tenure) *Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.granted[t]
}

// Tenure returns the tenure of a granted request.
func (r *Request) Tenure() *ownership.Tenure { return r.driver.Tenure() }

// Attempt returns the request's id.
func (r *Request) Attempt() string { return r.attempt }

// Assignment is constant, because each request has a producer of its own.
func (r *Request) Assignment() uint64 { return 0 }

// LogPosition returns how far the process has read the request's log.
func (r *Request) LogPosition() int64 { return r.session.log.Position() }

// GroupMeta returns the membership that transactions commit with. The coordinator refuses it once the session has
// ended, which is before any other process can remove the request.
func (r *Request) GroupMeta() (_ txnclient.GroupMeta, ok bool) {
	member := r.session.member
	return txnclient.GroupMeta{Group: member.Group, Member: member.ID, Generation: member.Generation}, !mode.Finished(r.Tenure())
}

// AfterFree calls f when the tenure's work has ended, or now if it has. It replaces an earlier f.
func (r *Request) AfterFree(f func()) {
	r.m.mu.Lock()
	r.afterFree = f
	freed := r.m.requests[r.attempt] == nil
	r.m.mu.Unlock()
	if freed {
		f()
	}
}

// Revalidate makes the tenure Suspect until a new renewal succeeds.
func (r *Request) Revalidate(cause error) {
	m := r.m
	m.confirmMu.Lock()
	defer m.confirmMu.Unlock()
	m.mu.Lock()
	r.proveAfter = m.clock.Now()
	m.mu.Unlock()
	r.driver.Doubt(cause)
	m.renewNow.Notify()
}

// EvictionError returns an error if the coordinator has ended the tenure's session. That includes a tenure that
// expired before the process learned of it.
func (r *Request) EvictionError() error {
	err := r.Tenure().Err()
	if errors.Is(err, ownership.ErrRefused) {
		return err
	}
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	if err != nil && errors.Is(r.session.ended, ownership.ErrRefused) {
		return fmt.Errorf("%w: %w", r.session.ended, err)
	}
	return nil
}
