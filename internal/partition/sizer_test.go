package partition

import (
	"errors"
	"testing"
	"time"
)

var errRefused = errors.New("refused")

func TestSizeFollowsTheCostOfRecords(t *testing.T) {
	s := Sizer{Target: BatchTime}
	for _, c := range []struct {
		fixed, perRecord time.Duration
		low, high        int
	}{
		{0, time.Microsecond, 500, 500},
		{0, 20 * time.Millisecond, 45, 55},
		{0, 5 * time.Second, 1, 2},
		{0, 0, 500, 500},
		{3 * time.Second, time.Microsecond, 500, 500},
	} {
		var n int
		for range 50 {
			n = s.Next(500)
			s.Succeeded(n, c.fixed+time.Duration(n)*c.perRecord)
		}
		if n < c.low || n > c.high {
			t.Errorf("%+v: batches of %d records", c, n)
		}
	}
}

// commitAll commits records until one fails alone. It returns how many are done, and how many attempts have failed.
func commitAll(s *Sizer, records int, fails func(from, n int) bool) (done, failures int) {
	for done < records {
		last := s.Commit(records-done, func(n int) Attempt {
			if !fails(done, n) {
				return Attempt{Records: n}
			}
			failures++
			return Attempt{Records: n, Err: errRefused, Divisible: true}
		})
		if last.Err != nil {
			break
		}
		done += last.Records
	}
	return done, failures
}

func TestSearchStopsAtTheFailingRecord(t *testing.T) {
	const records = 500
	for bad := range records {
		s := Sizer{Ceiling: NewCeiling(records), Report: func(err error) { t.Error(err) }}
		done, failures := commitAll(&s, records, func(from, n int) bool { return from+n > bad })
		if done != bad || failures > 4 {
			t.Fatalf("the search for record %d stopped at %d, after %d failures", bad, done, failures)
		}
	}
}

func TestBatchesGrowAgainAfterABadRecord(t *testing.T) {
	var s Sizer
	commitAll(&s, 500, func(int, int) bool { return true })
	for _, want := range []int{1, 8, 64, 500} {
		if n := s.Next(500); n != want {
			t.Fatalf("a batch has %d records, want %d", n, want)
		}
		s.Succeeded(want, 0)
	}
}

func TestBatchThatFailsAsAWholeLowersTheCeiling(t *testing.T) {
	var reports int
	s := Sizer{Ceiling: NewCeiling(500), Report: func(error) { reports++ }}
	done, failures := commitAll(&s, 20_000, func(_, n int) bool { return n > 30 })
	if done != 20_000 || failures > 15 || reports == 0 {
		t.Errorf("%d records are done, after %d failures and %d reports", done, failures, reports)
	}
}
