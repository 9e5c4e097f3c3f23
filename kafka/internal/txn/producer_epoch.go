package txn

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// producer is the state of a slot's transactional id. The Writers of all names in the slot share it
// and take turns, so that a single InitProducerID by the slot's next owner fences them all.
type producer struct {
	turn ctxutil.Mutex // Held for a whole transaction. Guards the other fields.

	txnclient.ProducerID
	sequences   map[txnclient.TopicPartition]int32 // Next sequence numbers in this epoch.
	committedBy *int32                             // The broker that has confirmed this epoch's last commit, if there is one.
	timeout     time.Duration                      // The transaction timeout that the coordinator has.
	usable      bool                               // Initialized or deferred, and not known to be fenced.
	open        bool                               // A transaction may still be open on the coordinator.
	needsEpoch  bool                               // The next transaction needs a new epoch.
	unavailable bool                               // The last attempt to get a new epoch for a transaction has failed.
	abortCause  error                              // Why a transaction was aborted, until the next epoch.
	lastUsed    time.Time                          // When the coordinator last confirmed the epoch.
	unresolved  *transaction                       // A commit whose outcome is unknown.
	fencing     *fencingAbort                      // Set if EndTxn must not abort the open transaction.
	watcher     *Writer                            // The Writer that confirms markers in the background, or nil.

	markers *expectedMarkers // Has a lock of its own.
	used    *atomic.Bool     // See producerUsers.
}

func (p *producer) set(next txnclient.ProducerID) {
	if next != p.ProducerID {
		p.ProducerID, p.sequences = next, map[txnclient.TopicPartition]int32{}
		p.committedBy = nil
	}
	p.open = false
	p.unavailable = false
	p.fencing = nil
	p.lastUsed = time.Now()
}

// Producers tracks the Writers of each transactional id, across all Fences of an Ownership. In the queue
// mode its key is the request, which lasts only as long as one tenure.
type Producers struct {
	partitioning sync.Mutex // Guards the user's partitioners in all Fences. It is locked before a Writer's mu.

	mu  sync.Mutex
	ids map[string]*producerUsers
}

// producerUsers is what this process keeps about one transactional id across tenures: its Writers and its unconfirmed markers.
type producerUsers struct {
	takeover ctxutil.Mutex // Guards writers.
	writers  []*Writer     // They share one producer.
	markers  expectedMarkers
	used     atomic.Bool // This process has sent InitProducerID.
}

func (r *Producers) get(key string) *producerUsers {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids == nil {
		r.ids = map[string]*producerUsers{}
	}
	if r.ids[key] == nil {
		r.ids[key] = &producerUsers{takeover: make(ctxutil.Mutex, 1)}
	}
	return r.ids[key]
}

// Len returns the number of ids that r remembers.
func (r *Producers) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ids)
}

func (r *Producers) forget(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.ids, key)
}

// attach retires the previous Writer of w's resource. It gives w the producer of the other active
// Writers, or a new one if there are none.
func (u *producerUsers) attach(w *Writer) {
	u.writers = slices.DeleteFunc(u.writers, func(old *Writer) bool {
		if old.stamp.Resource == w.stamp.Resource {
			old.queue.Break(errReplaced)
		}
		return old.ended() || old.g.Assignment() != w.g.Assignment()
	})
	w.producer = &producer{turn: make(ctxutil.Mutex, 1), markers: &u.markers, used: &u.used}
	if len(u.writers) > 0 {
		w.producer = u.writers[0].producer
	}
	u.writers = append(u.writers, w)
}

// lockProducer locks producer.turn, and finds the outcome of the previous commit if that is unknown. The commit may be another Writer's.
func (w *Writer) lockProducer(ctx context.Context) error {
	if err := w.producer.turn.Lock(ctx); err != nil {
		return err
	}
	err := w.resolve(ctx)
	if err != nil {
		w.producer.turn.Unlock()
	}
	return err
}

// unlockProducer unlocks producer.turn after working on tx.
func (w *Writer) unlockProducer(tx *transaction) {
	w.maybeOpen = w.producer.needsEpoch
	w.producer.unlock(tx)
}

func (p *producer) unlock(tx *transaction) {
	if txnclient.EndsEpoch(tx.err) {
		p.usable = false
	}
	p.turn.Unlock()
}

// initProducer sends InitProducerID and adopts the result. It falls back to the usual timeout if the brokers refuse that for slow ones.
func (w *Writer) initProducer(ctx context.Context, from txnclient.ProducerID, timeout time.Duration) error {
	w.producer.used.Store(true)
	next, err := w.f.client.InitProducer(ctx, from, timeout)
	if usual := w.f.cfg.TransactionTimeout; errors.Is(err, kerr.InvalidTransactionTimeout) && timeout > usual && timeout == w.f.slowTimeout() {
		w.f.slowTimeoutRefused.Store(true)
		return w.initProducer(ctx, from, usual)
	}
	if p := w.producer; err == nil {
		p.set(next)
		p.abortCause = nil
		p.usable, p.needsEpoch, p.timeout = true, false, timeout
	}
	return err
}

// endTxn sends one EndTxn and adopts the epoch that follows it.
func (w *Writer) endTxn(ctx context.Context, commit bool) error {
	next, _, err := w.f.client.EndTxn(ctx, w.producer.ProducerID, commit)
	if err == nil {
		w.producer.set(next)
	}
	return err
}

var errOtherCoordinator = errors.New("EndTxn: the transaction's coordinator has changed, and has yet to confirm the commit")

// commitTxn is endTxn for the commit of tx. With version 1, a deposed coordinator reports success for a transaction that it has
// never seen, so only the coordinator that has opened tx is believed (model rule SameCoordinator).
//
// After a success from another broker, the next attempt first opens a transaction there: tx if that is still open, or else an
// empty one. Only the real coordinator can replicate its commit, and an abort of tx would have ended the epoch.
func (w *Writer) commitTxn(ctx context.Context, tx *transaction) error {
	if tx.reopen {
		broker, err := w.f.client.AddGroup(ctx, tx.producer, tx.meta)
		if err != nil {
			w.f.client.DoubtCoordinator(w.txnID)
			return err
		}
		tx.coordinator = broker
	}
	next, broker, err := w.f.client.EndTxn(ctx, w.producer.ProducerID, true)
	if err != nil {
		return err
	}
	if !w.f.client.V2 && broker != tx.coordinator {
		tx.reopen = true
		return errOtherCoordinator
	}
	w.producer.committedBy = &broker
	w.producer.set(next)
	return nil
}

var errCoordinatorMoved = errors.New("the transactional id has another coordinator than at its last commit")

// checkCoordinator returns an error if the broker that has added partitions or offsets to a transaction of version 1 is not the one that
// confirmed the epoch's last commit. A deposed coordinator that remembers an earlier transaction of the same epoch as open confirms them
// from memory. They would get no marker, and brokers without transaction verification would not notice. The broker that has committed the
// last transaction knows that it has ended, so only that one is believed. The abort that follows an error starts a new epoch, for which
// any broker is believed (model rules CheckAddPartitions and CheckAddOffsets).
func (p *producer) checkCoordinator(broker int32) error {
	if p.committedBy != nil && *p.committedBy != broker {
		return errCoordinatorMoved
	}
	return nil
}

// mayHaveExpired reports whether the brokers may have removed the transactional id (transactional.id.expiration.ms). That happens to a
// busy partition too, if other ids carry its transactions. A new epoch creates the id again without an error.
func (w *Writer) mayHaveExpired() bool {
	return w.f.shared != nil && time.Since(w.producer.lastUsed) > w.f.timeoutFor(0)
}

// bumpEpoch aborts any open transaction and moves to the next epoch, unless the producer was fenced. It retries for at most limit.
func (w *Writer) bumpEpoch(ctx context.Context, tx *transaction, limit time.Duration) error {
	p := w.producer
	backoff := newRequestBackoff(limit)
	for {
		var err error
		// InitProducerID inside a transaction fences the producer itself with transaction version 1, and on Kafka 4.0.0, which
		// raises the epoch twice (KAFKA-19367).
		if p.open {
			err = w.abortOnce(ctx)
			if m := txnclient.Classify(err); m != txnclient.Transient && m != txnclient.Fenced {
				p.open, err = false, nil
			}
		}
		if err == nil {
			err = w.initProducer(ctx, p.ProducerID, tx.timeout)
		}
		if txnclient.Classify(err) != txnclient.Transient {
			return err
		}
		if err := w.waitRetry(ctx, tx, &backoff, err); err != nil {
			return err
		}
		if err := w.canSend(); err != nil { // A new epoch could fence the id's next owner.
			return tx.opaqueIfShared(err)
		}
	}
}
