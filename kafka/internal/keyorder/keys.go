package keyorder

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A key's queue is full at minQueue records, or at those that it processes in queueTime if they are more. That limits the time
// of a stop. A fixed length would process long runs of fast records one key at a time.
const (
	minQueue  = 16
	queueTime = 2 * time.Second
)

// keyQueue has the records that wait behind the current record of their key.
type keyQueue struct {
	key     string
	waiting []int
	since   time.Time     // When the current record got the key.
	pace    time.Duration // The longest recent time of a record, or 0 before the first result.
}

// The callers of these methods hold mu.

func (w *Window) isOrdered(r *kgo.Record) bool {
	return w.cfg.Concurrency > 1 && (r.Key != nil || w.cfg.OrderNilKeys)
}

func (w *Window) isKeyFull(number int) bool {
	r := w.at(number).Input
	if !w.isOrdered(r) {
		return false
	}
	q := w.keys[string(r.Key)]
	if q == nil || len(q.waiting) < minQueue {
		return false
	}
	return q.pace == 0 || len(q.waiting) >= int(queueTime/q.pace)
}

// acquireKey reports whether a record's key was free. Otherwise it queues the record.
func (w *Window) acquireKey(number int) bool {
	r := w.at(number).Input
	if !w.isOrdered(r) {
		return true
	}
	q, busy := w.keys[string(r.Key)]
	if busy {
		q.waiting = append(q.waiting, number)
	} else {
		q = &keyQueue{key: string(r.Key), since: time.Now()}
		w.keys[q.key] = q
	}
	w.at(number).key = q
	return !busy
}

// releaseKey passes a record's key to the next one that waits for it.
func (w *Window) releaseKey(number int) {
	q := w.at(number).key
	if q == nil {
		return
	}
	if len(q.waiting) == 0 {
		delete(w.keys, q.key)
		return
	}
	now := time.Now()
	q.pace = max(1, now.Sub(q.since), q.pace-q.pace/8)
	q.since = now
	i, _ := slices.BinarySearch(w.runnable, q.waiting[0])
	w.runnable = slices.Insert(w.runnable, i, q.waiting[0])
	q.waiting = q.waiting[1:]
}
