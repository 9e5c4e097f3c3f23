package partition

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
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

// Both the records and the transactions must stay within twice their undisturbed number.
func TestRareErrorsCostLessThanHalfOfTheRate(t *testing.T) {
	const batch, polls = 500, 400
	for name, failed := range map[string]Attempt{"outage": {Outage: true}, "unrecognized": {}, "deadlock": {Outage: true, TooLarge: true}} {
		random := rand.New(rand.NewPCG(1, 0))
		s := Sizer{Ceiling: NewCeiling(batch), Report: func(error) {}}
		var applied, transactions int
		try := func(n int) Attempt {
			transactions++
			for range n {
				applied++
				if random.IntN(1000) == 0 {
					return Attempt{Records: n, Err: errRefused, Divisible: true, Outage: failed.Outage, TooLarge: failed.TooLarge}
				}
			}
			return Attempt{Records: n}
		}
		for range polls {
			for left := batch; left > 0; {
				if last := s.Commit(left, try); last.Err == nil {
					left -= last.Records
				}
			}
		}
		if applied > 2*batch*polls || transactions > 2*polls {
			t.Errorf("%s: %d batches took %d transactions, which applied %d records", name, polls, transactions, applied)
		}
	}
}

func TestOutageIsReportedAfterFewAttempts(t *testing.T) {
	for took, want := range map[time.Duration]int{0: 7, 5 * time.Second: 4} {
		synctest.Test(t, func(t *testing.T) {
			var s Sizer
			attempts := 0
			last := s.Commit(500, func(n int) Attempt {
				attempts++
				time.Sleep(took)
				return Attempt{Records: n, Err: errRefused, Divisible: true, Outage: true}
			})
			if last.Records != 1 || attempts != want {
				t.Errorf("%d attempts of %v, want %d; the last had %d records", attempts, took, want, last.Records)
			}
		})
	}
}

// Each error would hit the last record of a full batch.
func TestPeriodicErrorsHalveBatchesBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Sizer{Ceiling: NewCeiling(500)}
		applied := 0
		for done := 0; done < 20_000; {
			done += s.Commit(500, func(n int) Attempt {
				a := Attempt{Records: n, Took: time.Duration(n) * time.Millisecond, Divisible: true, Outage: true}
				time.Sleep(a.Took)
				if applied += n; applied%1000 < n {
					a.Err = errRefused
				}
				return a
			}).Records
		}
		for range 8 {
			s.Succeeded(s.Next(500), 0)
		}
		if applied > 28_000 || s.Next(500) != 500 {
			t.Errorf("20,000 records were applied %d times, and the next batch has %d", applied, s.Next(500))
		}
	})
}
