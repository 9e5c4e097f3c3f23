package txn

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// sharedQueue puts the commits of a Worker's partitions into shared transactions, because a transaction costs the brokers
// about the same for one partition as for hundreds. A shared transaction uses the transactional id of one partition, its
// carrier. The takeover of any other partition does not end it, so it needs further rules:
//
//  1. Every part commits the offset of its own partition. The group refuses that offset after a rebalance. If the group has
//     accepted it, the partition's next owner cannot read a stable offset, and so does not start, until the transaction ends
//     (model rule StableOffset).
//  2. Every part has captured the generation that the transaction carries, and can still commit just before EndTxn.
//  3. The transaction belongs to no caller. It runs until its outcome is known, so that it blocks no partition's start.
//  4. If another part or the carrier may have caused a failure, the calls do not get its error as their verdict, but are sent again. See
//     Writer.deliverShared.
//
// A carrier is a partition that the member holds, so sharing needs no new id, ACL or stored format. The carrier can move
// to another member at any time. Its next owner then aborts the transaction, and the other parts are sent again.
//
// Rule 1 also holds if the next owner runs another release of Tenure, because every release reads its offset with RequireStable before it
// calls Work. A write without an offset has no such fence, so it uses its own transactional id. Work with ExternalOffsets may read its
// position from its output, so it shares no transactions. For other Work that reads its output, see fetch.MarkerWait.
type sharedQueue struct {
	f       *Fence
	queue   *groupcommit.Queue[*part]
	permits ctxutil.Mutex

	// Owned by the queue's sender.
	carriers []*Writer          // Least recently used first.
	writers  map[string]*Writer // For each transactional id, the last Writer that has submitted a part.

	mu    sync.Mutex
	large int // The transactions in flight that have at least largeBytes.
}

type sharedCall = groupcommit.Call[*part]

const (
	// maxSharedInFlight lets one transaction send its records while another commits.
	maxSharedInFlight = 2
	// maxCarriers gives the brokers time to write the markers of an id's transaction before its next one starts. It is small
	// because every output partition keeps state for each producer that has written to it.
	maxCarriers    = 2 * maxSharedInFlight
	maxSharedParts = txnclient.MaxOffsetsPerRequest
	// maxSharedBytes bounds the memory of the encoded records.
	maxSharedBytes = 32 << 20
)

func newSharedQueue(f *Fence) *sharedQueue {
	s := &sharedQueue{f: f, permits: make(ctxutil.Mutex, maxSharedInFlight), writers: map[string]*Writer{}}
	s.queue = groupcommit.New(groupcommit.Config[*part]{
		MaxQueued: groupcommit.Size{Rows: math.MaxInt, Bytes: math.MaxInt}, // Each Writer queues at most one part.
		MaxBatch:  groupcommit.Size{Rows: maxSharedParts, Bytes: maxSharedBytes},
		Lifetime:  f.running,
		Spawn:     f.spawn,
		Commit:    s.start,
		Pending:   func() bool { return false }, // A transaction runs without waiting callers (rule 3).
	})
	return s
}

// submit returns Accepted when the part's transaction has ended, whatever its outcome, and NotApplied if the part is in no transaction.
// After Unknown, the queue's Settle continues to wait.
func (s *sharedQueue) submit(ctx context.Context, p *part) (fence.Verdict, error) {
	return s.queue.Submit(ctx, &sharedCall{Value: p, Size: groupcommit.Size{Rows: 1 + len(p.offset().Joined), Bytes: p.bytes}}, nil)
}

// start runs calls as one transaction in the background. If it has to wait, it requeues them, so that later ones can join.
func (s *sharedQueue) start(ctx context.Context, calls []*sharedCall) {
	if !s.permits.TryLock() {
		s.queue.Requeue(calls, 0)
		if s.permits.Lock(ctx) == nil {
			s.permits.Unlock()
		}
		return
	}
	calls = s.queue.MarkSent(s.fit(calls))
	carrier := s.lockCarrier(calls)
	if carrier == nil {
		s.permits.Unlock()
		s.queue.Finish(calls, fence.NotApplied, nil)
		return
	}
	ended := s.lingerBehind(calls)
	s.f.senders.Go(func() { s.run(carrier, calls, ended) })
}

// fit returns the calls for one transaction, at least one, and requeues the rest.
func (s *sharedQueue) fit(calls []*sharedCall) []*sharedCall {
	limit := s.maxBytes()
	bytes := 0
	for i, c := range calls {
		if i > 0 && bytes+c.Bytes > limit {
			s.queue.Requeue(calls[i:], 0)
			return calls[:i]
		}
		bytes += c.Bytes
	}
	return calls
}

// maxBytes returns the size that a transaction with several parts does not exceed.
func (s *sharedQueue) maxBytes() int {
	limit := s.f.pacer.maxBytes(maxSharedInFlight)
	if s.f.pacer.recentlyThrottled() { // A larger transaction would get the long timeout.
		limit = min(limit, s.f.maxThrottledBytes())
	}
	return limit
}

// lockCarrier selects the Writer whose transactional id the next shared transaction uses, and locks its producer. It returns
// nil if no producer is ready.
//
// It rotates through up to maxCarriers recent carriers, and fills that list from the Writers that are committing. If none of
// those is ready, it tries the idle Writers, whose ids may have another transaction coordinator.
func (s *sharedQueue) lockCarrier(calls []*sharedCall) *Writer {
	s.carriers = slices.DeleteFunc(s.carriers, func(w *Writer) bool { return w.canSend() != nil })
	var others []*Writer
	for _, c := range calls {
		w := c.Value.writer
		s.writers[w.txnID] = w
		if !slices.Contains(s.carriers, w) {
			others = append(others, w)
		}
	}
	candidates := slices.Concat(s.carriers, others)
	if len(s.carriers) < maxCarriers {
		candidates = slices.Concat(others, s.carriers)
	}
	if w := s.lockFirstReady(slices.Values(candidates)); w != nil {
		return w
	}
	return s.lockFirstReady(maps.Values(s.writers))
}

// lockFirstReady returns the first candidate that can start a transaction, or nil. It locks that Writer's producer, and moves
// the Writer to the end of s.carriers.
func (s *sharedQueue) lockFirstReady(candidates iter.Seq[*Writer]) *Writer {
	for w := range candidates {
		if w.tryLockAsCarrier() {
			s.carriers = slices.DeleteFunc(s.carriers, func(other *Writer) bool { return other == w })
			s.carriers = append(s.carriers, w)
			s.carriers = s.carriers[max(0, len(s.carriers)-maxCarriers):]
			return w
		}
	}
	return nil
}

// tryLockAsCarrier takes the producer's turn if it is free, and if the producer's last transaction has ended cleanly.
func (w *Writer) tryLockAsCarrier() bool {
	p := w.producer
	if w.canSend() != nil || !p.turn.TryLock() {
		return false
	}
	ready := p.usable && !p.open && !p.unavailable
	if !ready {
		p.turn.Unlock()
	}
	return ready
}

// run sends a transaction. The caller has taken a permit and the carrier's turn, and run gives up both.
func (s *sharedQueue) run(carrier *Writer, calls []*sharedCall, ended func()) {
	var parts []*part
	for _, c := range calls {
		parts = append(parts, c.Value)
	}
	tx := newTxn(parts...)
	tx.shared = true
	defer carrier.producer.unlock(tx)

	carrier.send(s.f.running, tx)
	ended()
	// Resolving an unknown outcome has no time limit, so it must not block the other partitions.
	s.permits.Unlock()
	_ = carrier.resolve(s.f.running) // After Close, the outcome stays unknown.
	if tx.outcome == ownership.Applied {
		tx.setRecordPositions()
	}
	fenced := txnclient.EndsEpoch(tx.err)
	if fenced {
		carrier.markFenced(tx.err)
	}
	tx.parts = nil // A part whose caller has left keeps tx, but must not keep the others' records.
	tx.batches = nil
	s.queue.Finish(calls, fence.Accepted, nil)

	// The first abort has timed out. An open transaction would block the partitions' next owners (rule 3).
	if carrier.producer.open && !fenced {
		_ = carrier.sendAbort(tx, tx.timeout)
	}
}
