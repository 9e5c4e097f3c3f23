package sink

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
)

// errSlowCommit ends a commit of several records that keeps timing out.
var errSlowCommit = errors.New("the batch takes too long; retrying with fewer records")

const (
	// slowCommitTimeouts is the number of request timeouts after which a commit counts as slow.
	slowCommitTimeouts = 3
	// These bound the number of commits that must succeed before a reduced limit doubles.
	minPatience = 2
	maxPatience = 256
)

// batchLimit adapts the number of records in one commit for a Kafka partition. It outlives restarts of the partition.
//
// A slow commit cannot be told from an outage, so the limit recovers quickly at first. It recovers more slowly each time that
// a raised limit has led to another slow commit.
type batchLimit struct {
	mu        sync.Mutex
	records   int // 0 for no limit
	raised    bool
	successes int
	patience  int
}

func (s *runner) batchLimit(t *ownership.Tenure) *batchLimit {
	limit, _ := s.batchLimits.LoadOrStore(t.Resource(), &batchLimit{patience: minPatience})
	return limit.(*batchLimit)
}

func (l *batchLimit) get() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.records, math.MaxInt)
}

// shrink records a slow commit of n records.
func (l *batchLimit) shrink(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.raised {
		l.patience = min(4*l.patience, maxPatience)
	}
	l.records = max(1, n/4)
	l.raised = false
	l.successes = 0
}

// grow records a commit that was not slow.
func (l *batchLimit) grow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records == 0 {
		return
	}
	l.successes++
	if l.successes < l.patience {
		return
	}
	l.successes = 0
	l.records *= 2
	l.raised = l.records <= journalBatch
	if !l.raised {
		l.records = 0
		l.patience = minPatience
	}
}

// commitBatch commits the statements of n records. If n > 1 and that takes too long, it lowers the limit. retry then says
// whether the batch is certain not to be applied.
func (a *applier) commitBatch(ctx context.Context, n int, to position, stmts []cassandra.Statement) (retry bool, err error) {
	if n > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, slowCommitTimeouts*a.s.cfg.requestTimeout(), errSlowCommit)
		defer cancel()
	}
	err = a.store.commit(ctx, to, stmts...)
	if context.Cause(ctx) != errSlowCommit {
		if err == nil {
			a.limit.grow()
		}
		return false, err
	}
	a.limit.shrink(n)
	return errors.Is(err, errSlowCommit) && !errors.Is(err, ownership.ErrUnknown) && !errors.Is(err, cassandra.ErrNotVisible), err
}
