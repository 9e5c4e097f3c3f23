package blame

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var errUnmarked = errors.New("status 503")

func newLimit(n int) *Limit { return &Limit{Enabled: true, Max: n} }

// consume handles up to n records, and stops at a block.
func consume(l *Limit, c Count, n int, fail func(i int) error) (_ Count, rejected int) {
	for i := range n {
		cause := fail(i)
		if cause == nil {
			c = l.AfterSuccesses(c, 1)
			l.AddSuccesses(1)
			continue
		}
		next, err := l.AfterRejection(c, "work/0", &kgo.Record{}, cause)
		if err != nil {
			_ = l.StoreBlock(err, c, func(blocked Count) error {
				c = blocked
				return nil
			})
			return c, rejected
		}
		c = next
		rejected++
	}
	return c, rejected
}

func failIf(condition bool) error {
	if condition {
		return errUnmarked
	}
	return nil
}

func always(int) error { return errUnmarked }

func never(int) error { return nil }

func TestLimitHoldsThroughFilters(t *testing.T) {
	for every, want := range map[int]int{math.MaxInt: 10, 5: 11, 3: 12, 2: 15} {
		c, rejected := consume(newLimit(10), Count{}, 1000, func(i int) error { return failIf(i%every != every-1) })
		if !c.Blocked || rejected != want {
			t.Errorf("one record in %d is ignored: %d rejections and %+v, want %d and a block", every, rejected, c, want)
		}
	}
}

func TestTenthOfBadRecordsDoesNotBlock(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	if c, rejected := consume(newLimit(10), Count{}, 200_000, func(int) error { return failIf(random.IntN(10) == 0) }); c.Blocked {
		t.Errorf("blocked after %d rejections", rejected)
	}
}

func TestMarkedErrorsChangeNoCount(t *testing.T) {
	atLimit := Count{Rejected: 10, Thirds: 1}
	c, rejected := consume(newLimit(10), atLimit, 100, func(int) error { return fmt.Errorf("%w: %w", ErrBadRecord, ErrRetry) })
	if c != atLimit || rejected != 100 {
		t.Errorf("%d rejections and %+v", rejected, c)
	}
}

func wantRejected(t *testing.T, what string, l *Limit, c Count, want int) Count {
	t.Helper()
	c, rejected := consume(l, c, 100, always)
	if rejected != want {
		t.Errorf("%s: %d rejections, want %d", what, rejected, want)
	}
	return c
}

func TestEndOfAnOutageLeavesNoCount(t *testing.T) {
	l := newLimit(10)
	blocked, _ := consume(l, Count{}, 100, always)
	if c, _ := consume(l, blocked, 1, never); c != (Count{}) {
		t.Errorf("the count is %+v", c)
	}
}

func TestFaultyProcessGetsOneRejectionAfterABlock(t *testing.T) {
	faulty, healthy := newLimit(10), newLimit(10)
	blocked, _ := consume(faulty, Count{}, 100, always)
	recovered, _ := consume(healthy, blocked, 100, never)
	wantRejected(t, "the partition returns", faulty, recovered, 1)
	wantRejected(t, "another partition arrives", faulty, Count{}, 1)
	wantRejected(t, "the process restarts", newLimit(10), recovered, 1)
	wantRejected(t, "the process restarts without a limit", newLimit(math.MaxInt), recovered, 100)
	wantRejected(t, "a healthy process has a new fault", healthy, recovered, 10)
}

func TestBlockAtTheReducedLimitEndsByItself(t *testing.T) {
	for name, end := range map[string]func(*Limit){
		"other partitions succeed": func(l *Limit) { consume(l, Count{}, enoughSuccesses, never) },
		"time passes":              func(*Limit) { time.Sleep(reducedLimitPeriod) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLimit(10)
			consume(l, Count{}, 100, always)
			blocked := wantRejected(t, name, l, Count{Recovered: time.Now().Unix()}, 1)
			wantRejected(t, name, l, blocked, 0)
			end(l)
			wantRejected(t, name, l, blocked, 9)
		})
	}
}

func TestOldRecoveryIsNotStored(t *testing.T) {
	old := Count{Recovered: time.Now().Add(-reducedLimitPeriod).Unix()}
	if c := new(Limit).AfterSuccesses(old, 1); c != (Count{}) {
		t.Errorf("the count is %+v", c)
	}
}
