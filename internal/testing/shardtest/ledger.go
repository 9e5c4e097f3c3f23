package shardtest

import (
	"context"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// Ledger records where shards run. It fails the test if a shard is held twice or its token falls.
type Ledger struct {
	t       testing.TB
	mu      sync.Mutex
	last    map[int]*ownership.Tenure
	running map[int]*ownership.Tenure
	grants  int
}

// NewLedger returns an empty Ledger.
func NewLedger(t testing.TB) *Ledger {
	return &Ledger{t: t, last: map[int]*ownership.Tenure{}, running: map[int]*ownership.Tenure{}}
}

// Work is a shard.Work that runs until ctx ends.
func (l *Ledger) Work(ctx context.Context, shard int, t *ownership.Tenure) error {
	l.mu.Lock()
	if last := l.last[shard]; last != t {
		l.grants++
		if last != nil && (last.CanCommit() == nil || last.Token() >= t.Token()) {
			l.t.Errorf("shard %d starts with token %d while token %d is %v", shard, t.Token(), last.Token(), last.State())
		}
	}
	l.last[shard], l.running[shard] = t, t
	l.mu.Unlock()
	<-ctx.Done()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running[shard] == t {
		delete(l.running, shard)
	}
	return nil
}

// Counts returns the number of running shards by owner name.
func (l *Ledger) Counts() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[string]int{}
	for _, t := range l.running {
		counts[t.Owner().Name]++
	}
	return counts
}

// Running returns the tenure under which a shard runs, or nil.
func (l *Ledger) Running(shard int) *ownership.Tenure {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[shard]
}

// Grants returns the number of tenures so far.
func (l *Ledger) Grants() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grants
}
