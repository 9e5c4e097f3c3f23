package claimlog

import (
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// grantTime is the record that made a request the earliest of its queue: the request itself, or the tombstone of the one before it.
type grantTime struct {
	written time.Time
	offset  int64
}

// orphanTombstones finds the tombstones whose requests compaction has removed. A mark follows each batch of tombstones, and compaction
// keeps only the last mark. So a later tombstone without a request is only a repeated one.
type orphanTombstones struct {
	afterGap bool  // No mark has followed the last gap.
	last     int64 // The offset of the last one.
}

func (o *orphanTombstones) apply(c Change, followsGap bool) {
	o.afterGap = (o.afterGap || followsGap) && c.Kind != kindMark
	if !o.afterGap || c.Kind != KindTombstone || c.Removed.Attempt != "" {
		return
	}
	if kind, _ := queueKind(c.Key); kind == KindRequest {
		o.last = c.at.offset
	}
}

// noteGrant keeps the time of a record that has granted a resource. The caller holds mu.
func (l *Log) noteGrant(c Change, written time.Time) {
	l.orphans.apply(c, l.gaps > 0 && c.at.offset == l.gapEnd)
	if c.Kind == KindClaim && c.Granted > 0 {
		l.state.resources[c.Resource].claim.writtenMilli = written.UnixMilli()
	}
	if r := l.queues.requests[c.NewHead.Attempt]; r != nil {
		r.granted = grantTime{written, c.at.offset}
	}
}

// HeldSince returns the time of the record that gave a holder its resource, or zero if the log does not tell.
//
// Compaction removes the earlier requests of a queue, so a request that has waited for days can seem to have been granted at once.
// The tombstone of such a request, or later a gap, then follows it. After either, the time is unknown.
func (l *Log) HeldSince(slot string, h ownership.Holder) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.queues.queues[h.Resource]; q != nil && q.head.Token == h.Token {
		if granted := q.head.granted; granted.offset >= max(l.gapEnd, l.orphans.last) {
			return granted.written
		}
	}
	for _, name := range []string{h.Resource, slot} {
		if s := l.state.resources[name]; s != nil && s.claim.token == h.Token && s.claim.writtenMilli > 0 {
			return time.UnixMilli(s.claim.writtenMilli)
		}
	}
	return time.Time{}
}
