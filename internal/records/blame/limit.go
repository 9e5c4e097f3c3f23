package blame

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// An outage that no list recognises looks like bad records, except that many more records fail. These rules limit its cost:
//
//  1. A rejection adds one to the partition's count, and a success takes a third off. A success may only be a record that the
//     program ignores, so it does not reset the count. The count therefore rises if over a quarter of the records fail.
//  2. At the limit, the next failing record blocks the partition. When that record succeeds, the count is reset.
//  3. A faulty process would get a new allowance whenever a healthy one has reset a count. So its limit is 1 for a while: after
//     it has reached the limit, and for a partition that has recovered by a move. Enough successes end that at once.
//
// An error with ErrBadRecord changes nothing.
const (
	successesPerRejection = 3
	// reducedLimitPeriod outlasts a rolling deploy, and the longest wait until a failing member gets a partition again.
	reducedLimitPeriod = 15 * time.Minute
	enoughSuccesses    = 30
)

// DefaultLimit is the default of MaxConsecutiveRejections.
const DefaultLimit = 10

// Count is what a partition stores with its offset. A stored count can have only Rejected.
type Count struct {
	// Rejected and Thirds are the whole and the fractional part of the count.
	Rejected int `json:"rejected,omitempty"`
	Thirds   int `json:"thirds,omitempty"`
	// Blocked means that the limit has refused the record at the offset.
	Blocked bool `json:"limited,omitempty"`
	// Recovered is the Unix time at which a move has ended a block, or 0 if that is not recent.
	Recovered int64 `json:"recovered,omitempty"`
}

func isRecent(t *time.Time) bool { return t != nil && time.Since(*t).Abs() < reducedLimitPeriod }

func (c Count) hasRecoveredRecently() bool { return isRecent(new(time.Unix(c.Recovered, 0))) }

// Limit decides for the partitions of one Worker or sink whether a bad record is rejected or blocks its partition.
type Limit struct {
	Group string
	// Config is the name of the user's configuration. Field is the name of its field that enables rejections.
	Config, Field string
	Enabled       bool
	// Max is MaxConsecutiveRejections, after its default. math.MaxInt means no limit.
	Max int

	successes atomic.Int64              // since the start, or since a partition became blocked
	reached   atomic.Pointer[time.Time] // when a partition last became blocked at Max
	refused   atomic.Pointer[time.Time] // when a blocked record last failed
}

// AfterSuccesses returns the count after n records have succeeded.
func (l *Limit) AfterSuccesses(c Count, n int) Count {
	switch {
	case n == 0 || c == Count{}:
		return c
	case c.Blocked && isRecent(l.refused.Load()): // This process has failed too, so the cause was an outage.
		return Count{}
	case c.Blocked:
		return Count{Recovered: time.Now().Unix()}
	case !c.hasRecoveredRecently():
		c.Recovered = 0
	}
	thirds := max(0, successesPerRejection*c.Rejected+c.Thirds-n)
	c.Rejected = thirds / successesPerRejection
	c.Thirds = thirds % successesPerRejection
	return c
}

// AfterRejection returns the count to store with the rejection of a record, or the error that blocks the partition there.
func (l *Limit) AfterRejection(c Count, partition string, r *kgo.Record, cause error) (Count, error) {
	remedy := fmt.Sprintf("wrap the errors of bad records with ErrBadRecord, raise %s.MaxConsecutiveRejections", l.Config)
	switch {
	case !l.Enabled:
		remedy = fmt.Sprintf("set %s.%s to skip such records", l.Config, l.Field)
	case Classify(cause, nil) == Marked:
		return c, nil
	case l.Max == math.MaxInt:
		return Count{}, nil
	case c.Rejected >= l.Max:
		cause = fmt.Errorf("%w (%d): %w", ErrTooManyRejections, c.Rejected, cause)
	case c.Rejected >= 1 && l.isReduced(c):
		cause = fmt.Errorf("%w (%d; after a recent block, the limit is 1 for up to %v): %w", ErrTooManyRejections, c.Rejected, reducedLimitPeriod, cause)
	default:
		c.Rejected++
		c.Blocked = false
		return c, nil
	}
	skip := "drop the record with: " + sinkctl.SkipCommand(l.Group, partition, r.Offset)
	if timer := sinkctl.TimerOf(r); timer != "" {
		skip = timer.SkipAdvice(l.Group, partition)
	}
	return c, OnRecord(r, fmt.Errorf("%w; fix the cause, %s, or %s", cause, remedy, skip))
}

// StoreBlock takes the error of a write, and the count at the stored position. If the limit has refused the next record, it
// stores that, so that any owner recognises the record's success.
func (l *Limit) StoreBlock(err error, c Count, store func(Count) error) error {
	if !errors.Is(err, ErrTooManyRejections) {
		return err
	}
	l.refused.Store(new(time.Now()))
	if c.Blocked {
		return err
	}
	l.successes.Store(0)
	if c.Rejected >= l.Max {
		l.reached.Store(new(time.Now()))
	}
	c.Blocked = true
	return errors.Join(err, store(c))
}

// AddSuccesses takes note of records that have succeeded in this process.
func (l *Limit) AddSuccesses(n int) {
	if l.successes.Load() < enoughSuccesses { // Otherwise all partitions would write to one cache line for every record.
		l.successes.Add(int64(n))
	}
}

func (l *Limit) isReduced(c Count) bool {
	return l.successes.Load() < enoughSuccesses && (isRecent(l.reached.Load()) || c.hasRecoveredRecently())
}
