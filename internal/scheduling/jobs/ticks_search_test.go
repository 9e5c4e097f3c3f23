package jobs

import (
	"testing"
	"time"
)

func TestScheduleWithoutTicksIsNotSearched(t *testing.T) {
	calls := 0
	never := Job{Next: func(time.Time) time.Time {
		calls++
		return time.Time{}
	}}
	now := time.Now()
	if last, err := never.lastBetween(now.AddDate(-1, 0, 0), now); !last.IsZero() || err != nil || calls != 1 {
		t.Errorf("got %v and %v after %d calls, want no tick after one", last, err, calls)
	}
}

func TestTickOfFindsARareTick(t *testing.T) {
	last := time.Date(2088, 2, 29, 0, 0, 0, 0, time.UTC)
	next := last.AddDate(40, 0, 0)
	rare := Job{Next: func(t time.Time) time.Time {
		if t.Before(last) {
			return last
		}
		return next
	}}
	if tick, err := rare.TickOf(next.Add(-time.Hour)); !tick.Equal(last) || err != nil {
		t.Errorf("got %v and %v, want %v", tick, err, last)
	}
}
