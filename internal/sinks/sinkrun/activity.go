package sinkrun

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// activity has the signs of progress within the writes of all partitions. A long wait without one is an outage.
//
// Time in the user's code is such a sign, because a slow Load would be as slow on the next member. So is the progress of another
// partition: the database then responds, and the partition is only waiting for a connection or a lock.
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

func (t *target) Activity() (_ *int64, progress time.Time) {
	if t.activity.callbacks.Load() > 0 {
		return nil, time.Now()
	}
	return nil, *cmp.Or(t.activity.last.Load(), &time.Time{})
}
