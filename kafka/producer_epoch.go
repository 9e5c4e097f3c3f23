package kafka

import (
	"context"
	"slices"
	"sync"
	"time"
)

// producer is the state of a slot's transactional id. The Writers of all names in the slot share it
// and take turns, so that a single InitProducerID by the slot's next owner fences them all.
type producer struct {
	turn ctxMutex // Held for a whole transaction. Guards the other fields.

	id         int64
	epoch      int16
	sequences  map[topicPartition]int32 // Next sequence numbers in this epoch.
	timeout    time.Duration            // The transaction timeout that the coordinator has.
	usable     bool                     // Initialized, and not known to be fenced.
	open       bool                     // A transaction may still be open on the coordinator.
	mustInit   bool                     // The next transaction needs a new epoch.
	unresolved *txn                     // A commit whose outcome is unknown.
}

func (p *producer) set(id int64, epoch int16) {
	if id != p.id || epoch != p.epoch || p.sequences == nil {
		p.id, p.epoch, p.sequences = id, epoch, map[topicPartition]int32{}
	}
	p.open = false
}

// producerRegistry tracks the Writers of each transactional id, across all Fences of an Ownership.
type producerRegistry struct {
	mu  sync.Mutex
	ids map[string]*producerUsers
}

type producerUsers struct {
	takeover ctxMutex  // Guards writers.
	writers  []*Writer // They share one producer.
}

func (r *producerRegistry) get(txnID string) *producerUsers {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids == nil {
		r.ids = map[string]*producerUsers{}
	}
	if r.ids[txnID] == nil {
		r.ids[txnID] = &producerUsers{takeover: make(ctxMutex, 1)}
	}
	return r.ids[txnID]
}

// attach retires the previous Writer of w's resource. It gives w the producer of the other active
// Writers, or a new one if there are none.
func (u *producerUsers) attach(w *Writer) {
	u.writers = slices.DeleteFunc(u.writers, func(old *Writer) bool {
		if old.stamp.Resource == w.stamp.Resource {
			old.replace()
		}
		return old.refusal() != nil || finished(old.tenure) || old.g.assignmentID() != w.g.assignmentID()
	})
	w.producer = &producer{turn: make(ctxMutex, 1)}
	if len(u.writers) > 0 {
		w.producer = u.writers[0].producer
	}
	u.writers = append(u.writers, w)
}

// lockProducer takes the producer's turn and resolves the previous commit, which may be another Writer's.
func (w *Writer) lockProducer(ctx context.Context) error {
	if err := w.producer.turn.lock(ctx); err != nil {
		return err
	}
	err := w.resolve(ctx)
	if err != nil {
		w.producer.turn.unlock()
	}
	return err
}

// unlockProducer gives up the turn after working on tx.
func (w *Writer) unlockProducer(tx *txn) {
	p := w.producer
	if m := meaningOfError(tx.err); m == fenced || m == outOfGroup {
		p.usable = false
	}
	w.maybeOpen = p.mustInit
	p.turn.unlock()
}

// initProducer sends one InitProducerID and adopts the result.
func (w *Writer) initProducer(ctx context.Context, id int64, epoch int16) error {
	id, epoch, err := w.f.initProducer(ctx, w.txnID, id, epoch)
	if p := w.producer; err == nil {
		p.set(id, epoch)
		p.usable, p.mustInit, p.timeout = true, false, w.f.cfg.TransactionTimeout
	}
	return err
}

// endTxn sends one EndTxn and adopts the epoch that follows it.
func (w *Writer) endTxn(ctx context.Context, commit bool) error {
	id, epoch, err := w.f.endTxn(ctx, w.txnID, w.producer.id, w.producer.epoch, commit)
	if err == nil {
		w.producer.set(id, epoch)
	}
	return err
}

// bumpEpoch aborts any open transaction and moves to the next epoch, unless the producer was fenced.
func (w *Writer) bumpEpoch(ctx context.Context, tx *txn) error {
	p := w.producer
	var pace pace
	for {
		var err error
		// With transaction version 1, InitProducerID inside a transaction fences the producer itself.
		if p.open && !w.f.v2 {
			err = w.endTxn(ctx, false)
			if m := meaningOfError(err); m != transient && m != fenced {
				p.open, err = false, nil
			}
		}
		if err == nil {
			err = w.initProducer(ctx, p.id, p.epoch)
		}
		if meaningOfError(err) != transient {
			return err
		}
		if err := w.goOn(ctx, tx, &pace, err); err != nil {
			return err
		}
	}
}
