package partition

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// BatchTime is how long a batch should spend in the user's code, so that slow code still commits often.
const BatchTime = time.Second

// factor is that by which a search narrows, and the most by which batches grow. Three failures find one record among 500.
const factor = 8

// Sizer decides the size of the next batch, and finds the record that fails a batch. The smallest of these sizes applies:
//
//  1. The caller's limits, such as MaxBatch, a quota or a quarantine.
//  2. After a batch has failed, an eighth of it, until its records have passed or one has failed alone.
//  3. A size that follows Target, and that grows by at most eight times after a restart.
//  4. The Ceiling, after a batch has failed as a whole.
//  5. For eight batches after a transient error, half of the size before it, so that the next one wastes less work.
//
// A transient error says nothing about the size or the records. So Commit first repeats the batch, without rules 2 and 4.
//
// The zero value is ready to use. A Sizer is for one goroutine.
type Sizer struct {
	// Target is the time for a batch, beyond that of a single record: smaller batches would not reduce a fixed cost. With a
	// Target, the first batch has one record.
	Target time.Duration
	// Ceiling may be nil. Report is told when it falls.
	Ceiling *Ceiling
	Report  func(error)

	size   float64 // 0 at the start
	fixed  time.Duration
	search search
	halved struct{ size, batches int } // Rule 5.
}

// search describes the last batch that has failed.
type search struct {
	records int
	left    int // the records that have not passed since
	err     error
}

// Next returns the size of the next batch, which is at least 1.
func (s *Sizer) Next(limits ...int) int {
	n := min(slices.Min(limits), s.Ceiling.limit())
	if s.IsSearching() {
		n = min(n, s.search.records/factor, s.search.left)
	}
	if s.halved.batches > 0 {
		n = min(n, s.halved.size)
	}
	if s.size > 0 || s.Target > 0 {
		n = min(n, int(s.size))
	}
	return max(1, n)
}

// IsSearching reports whether the next record is part of a batch that has failed.
func (s *Sizer) IsSearching() bool { return s.search.left > 0 }

// Failed starts or narrows the search within the next n records.
func (s *Sizer) Failed(n int, err error) { s.search = search{records: n, left: n, err: err} }

// Interrupted applies rule 5 to a batch of n records. Further errors extend that time, and do not halve the size again.
func (s *Sizer) Interrupted(n int) {
	if n < minHalved {
		return
	}
	if s.halved.batches == 0 {
		s.halved.size = (n + 1) / 2
	}
	s.halved.batches = factor
}

// minHalved is the smallest batch for rule 5. A smaller one wastes little.
const minHalved = factor * factor

// Restart continues with batches of n records. Otherwise each of many bad records would cost a pass over all the remaining ones.
func (s *Sizer) Restart(n int) {
	s.search = search{}
	s.size = float64(max(1, n))
}

// Succeeded takes a batch that has passed, and its time in the user's code.
func (s *Sizer) Succeeded(n int, took time.Duration) {
	s.resize(n, took)
	s.halved.batches = max(0, s.halved.batches-1)
	if !s.IsSearching() {
		s.Ceiling.grow(n)
		return
	}
	s.search.left -= n
	if !s.IsSearching() { // No record is at fault.
		s.shrink(s.search.records, s.search.err)
	}
}

func (s *Sizer) resize(n int, took time.Duration) {
	if n == 1 || took < s.fixed {
		s.fixed = took
	}
	ratio := float64(factor)
	if s.Target > 0 {
		ratio = min(ratio, float64(s.fixed+s.Target)/float64(max(1, took)))
	} else if s.size == 0 {
		return
	}
	switch {
	case ratio < 1:
		s.size = float64(n) * ratio
	case n >= int(s.size): // Keeping the fraction lets a size of 1 grow.
		s.size = max(1, s.size) * ratio
	default:
		s.size = max(s.size, float64(n)*ratio)
	}
}

func (s *Sizer) shrink(n int, cause error) {
	if s.Ceiling == nil {
		return
	}
	s.Ceiling.shrink(n)
	if cause != nil {
		s.Report(fmt.Errorf("a batch of %d records failed; continuing with at most %d: %w", n, s.Ceiling.limit(), cause))
	}
}

// Attempt is the result of trying to commit a batch.
type Attempt struct {
	Records int           // can be fewer than were offered
	Took    time.Duration // in the user's code
	Err     error
	// Divisible means that nothing was applied, and that a part of the records may succeed.
	Divisible bool
	// TooLarge means that the size is the probable cause of a failure or a delay. It needs a Ceiling.
	TooLarge bool
	// Outage means that the environment has caused the error, so the same records may succeed at once.
	Outage bool
}

// These bound the repeats in one Commit. With one error in 1,000 records, two of five full batches fail, and one of 40 fails four times.
const (
	maxRepeats = 3
	repeatTime = 3 * BatchTime
)

// Commit commits the first records of those that are pending. try gets their number, and is called again with fewer while it
// fails. Commit returns the last attempt, so the error of a divisible one is that of the first record.
func (s *Sizer) Commit(pending int, try func(n int) Attempt) Attempt {
	began := time.Now()
	for repeats := 0; ; {
		tried := time.Now()
		a := try(s.Next(pending))
		if s.isTransient(a) && repeats < maxRepeats && time.Since(began) < repeatTime {
			if overhead := time.Since(tried) - a.Took + s.fixed; a.Took > 4*overhead { // Otherwise more commits cost more than they save.
				s.Interrupted(a.Records)
			}
			repeats++
			continue
		}
		if a.TooLarge {
			s.shrink(a.Records, a.Err)
		}
		switch {
		case a.Err == nil:
			s.Succeeded(a.Records, a.Took)
			return a
		case !a.Divisible:
			return a
		case a.Records <= 1:
			s.Restart(1)
			s.Ceiling.foundRecord()
			return a
		case !a.TooLarge:
			s.Failed(a.Records, a.Err)
		}
	}
}

// isTransient reports whether a batch has failed, and may succeed unchanged. The caller retries a single record with backoff.
func (s *Sizer) isTransient(a Attempt) bool {
	if a.Err == nil || !a.Divisible || a.Records <= 1 {
		return false
	}
	return a.Outage && !a.TooLarge || s.Ceiling.failsByChance()
}

// These bound the number of commits that must succeed before a lowered Ceiling doubles.
const (
	minPatience = 2
	maxPatience = 256
)

// Ceiling remembers that large batches have failed. The Sizers of one partition share it, also across restarts.
//
// A batch that is too large cannot be told from an outage, so the ceiling rises quickly at first. It rises more slowly each
// time that this has led to another failure. A batch that fails although one of its size has passed has failed by chance.
type Ceiling struct {
	mu        sync.Mutex
	max       int
	records   int
	raised    bool
	successes int
	patience  int
	passed    int  // The largest batch that has passed since the ceiling last fell.
	byChance  bool // The last failure.
}

// NewCeiling takes the size of the largest batch.
func NewCeiling(records int) *Ceiling {
	return &Ceiling{max: records, records: records, patience: minPatience}
}

func (c *Ceiling) limit() int {
	if c == nil {
		return math.MaxInt
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records
}

func (c *Ceiling) shrink(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byChance = n <= c.passed
	if c.byChance {
		c.patience = minPatience
	} else if c.raised {
		c.patience = min(4*c.patience, maxPatience)
	}
	c.passed = 0
	c.records = max(1, n/4)
	c.raised = false
	c.successes = 0
}

func (c *Ceiling) failsByChance() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byChance
}

func (c *Ceiling) foundRecord() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byChance = false
}

func (c *Ceiling) grow(passed int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passed = max(c.passed, passed)
	c.successes++
	if c.successes < c.patience {
		return
	}
	c.successes = 0
	c.raised = c.records < c.max
	c.records = min(2*c.records, c.max)
	if !c.raised {
		c.patience = minPatience
	}
}
