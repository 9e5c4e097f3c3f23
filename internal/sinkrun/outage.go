package sinkrun

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// A fence retries an outage without returning, so a member that cannot reach its database would keep its partitions. The sink
// therefore counts a long wait for the database as a failure. Time in the user's code does not count, because a slow Load would
// be as slow on the next member. Nor does it count while another partition makes progress: the database then responds, and the
// partition is only waiting for a connection or a lock.

// outageAfter is how long a takeover or a write may go without a sign of progress.
const outageAfter = 7 * time.Second

var errNoResponse = errors.New("the database does not respond")

// activity has the signs of progress within the writes of all partitions.
type activity struct {
	callbacks atomic.Int32
	last      atomic.Pointer[time.Time]
}

// Progress records that a step of a write has succeeded.
func (s *Sink) Progress(t *ownership.Tenure) {
	t.Progress()
	s.activity.last.Store(new(time.Now()))
}

// Callback records that the user's code runs until done is called.
func (s *Sink) Callback() (done func()) {
	a := &s.activity
	a.callbacks.Add(1)
	return func() {
		a.last.Store(new(time.Now()))
		a.callbacks.Add(-1)
	}
}

// checkOutage is called about once a second.
func (c *consumer) checkOutage() {
	since, working := c.owner.WorkingSince()
	a := &c.activity
	if !working || a.callbacks.Load() > 0 {
		return
	}
	if last := a.last.Load(); last != nil && last.After(since) {
		since = *last
	}
	if time.Since(since) >= outageAfter {
		c.control.SetFailing(errNoResponse)
		if c.owner.SetOutage(errNoResponse.Error()) {
			c.Report(c.p.Tenure(), errNoResponse)
		}
	}
}

// endOutage is called when a takeover or a write has succeeded.
func (c *consumer) endOutage() {
	if c.owner.SetOutage("") {
		c.control.SetFailing(nil)
	}
}
