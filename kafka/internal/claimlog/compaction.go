package claimlog

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A gap in the offsets means that compaction removed records before this reader got to them. A gap can hide two things:
//
//  1. The first copy of a duplicated request. Its owner may hold the resource, although the remaining copy is behind
//     later requests. So a request counts only if there is no gap between its sending and its reading; see Gaps.
//  2. The tombstone of a request that the reader has seen, which would then block its queue for ever; see DropCompacted.

// Gaps returns how many gaps the reader has passed. Compare it with the Gaps of a later Change.
func (l *Log) Gaps() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gaps
}

// DropCompacted removes the requests whose tombstones the reader has missed, and returns those removals. It reads the
// log again up to the last gap, once for each new gap that follows a live request.
func (l *Log) DropCompacted(ctx context.Context) ([]Change, error) {
	gaps, end, missing := l.beforeLastGap()
	if len(missing) > 0 {
		err := l.reread(ctx, end, func(r *kgo.Record) error {
			if kind, attempt := queueKind(string(r.Key)); kind == KindRequest && r.Offset < end {
				delete(missing, attempt)
			}
			return nil
		})
		if err == nil && len(missing) > 0 {
			err = l.Sync(ctx) // A later copy can have replaced a missing request.
		}
		if err != nil {
			return nil, fmt.Errorf("reading the compacted part of the claims log again: %w", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gaps != gaps {
		return nil, nil // The new gap can hide such a copy. The next call starts again.
	}
	l.checkedGaps = gaps
	var changes []Change
	for attempt := range missing {
		if r := l.queues.requests[attempt]; r != nil && r.offset < end {
			c := Change{Record: Record{Kind: KindTombstone, Key: RequestKey(attempt)}}
			l.queues.remove(&c)
			changes = append(changes, c)
		}
	}
	return changes, nil
}

// beforeLastGap returns the number of gaps, the offset after the last one and, unless DropCompacted has checked that
// gap, the attempts of the live requests before it.
func (l *Log) beforeLastGap() (gaps int, end int64, attempts map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.checkedGaps == l.gaps {
		return l.gaps, l.gapEnd, nil
	}
	attempts = map[string]bool{}
	for attempt, r := range l.queues.requests {
		if r.offset < l.gapEnd {
			attempts[attempt] = true
		}
	}
	return l.gaps, l.gapEnd, attempts
}
