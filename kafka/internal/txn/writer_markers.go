package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// In Kafka 4.3.0 to 4.3.2 and 4.4.0, a coordinator skips the marker of a partition that has no leader (KAFKA-20734). The
// records then block read_committed consumers until the producer's next marker, which gives them the outcome of another
// transaction. Three rules prevent that for as long as the tenure lasts:
//
//  1. The process confirms its last marker in each partition, soon after it has stopped writing there.
//  2. After an abort, or after markerPause without a write to a partition, it writes to a partition only when that marker is confirmed.
//  3. It replaces a missing marker by an empty transaction with the same outcome. It reports a marker that it cannot replace,
//     because the outcome is unknown or the producer id has changed.

const (
	// markerDelay is the time after a partition's last commit at which its marker is checked (rule 1). A partition that is written more
	// often never reaches it, and costs no request.
	markerDelay = time.Second
	// markerPause is the time after a partition's last commit from which a write first waits for the marker (rule 2). It is shorter than
	// a broker's restart.
	markerPause = 2 * markerDelay
)

// expectMarkers records the partitions of a transaction that has ended, and starts to confirm their markers in the background (rule 1).
// The caller has the producer's turn.
func (w *Writer) expectMarkers(tx *transaction) {
	if !tx.writesSent || tx.outcome == ownership.Unknown || !w.f.client.SkipsMarkers(w.f.running) {
		return
	}
	for _, b := range tx.batches {
		w.producer.markers.add(tx, b)
	}
	w.watchMarkers()
}

// watchMarkers confirms markers in the background until none is left. The caller has the producer's turn.
func (w *Writer) watchMarkers() {
	p := w.producer
	if p.markers.empty() || p.watcher != nil && !p.watcher.ended() {
		return
	}
	p.watcher = w
	w.f.spawn(func() {
		backoff := retry.Backoff{Min: markerDelay / 2, Max: 4 * markerDelay}
		maxAge := txnclient.MetadataMaxAge
		for backoff.Wait(w.f.running) == nil && p.turn.Lock(w.f.running) == nil {
			done := p.markers.empty() || w.ended() || !p.usable
			if done && p.watcher == w {
				p.watcher = nil
			}
			p.turn.Unlock()
			if done {
				return
			}
			var failed error
			for _, id := range p.markers.producerIDs() {
				failed = cmp.Or(w.confirmIdleMarkers(id, maxAge), failed)
			}
			if failed != nil {
				maxAge = txnclient.MetadataMinAge
				continue
			}
			maxAge = txnclient.MetadataMaxAge
			backoff.Reset()
		}
	})
}

// confirmIdleMarkers makes one attempt to confirm the markers in the partitions that are no longer written (rule 1). It takes the
// producer's turn only if a marker seems to be missing, so a leader that does not respond delays no write.
func (w *Writer) confirmIdleMarkers(id int64, maxAge time.Duration) error {
	p := w.producer
	expected := p.markers.overdue(id, markerDelay)
	if len(expected) == 0 {
		return nil
	}
	done, err := w.f.admission.admit(w.f.running, new(transaction))
	if err != nil {
		return err
	}
	open, unavailable := w.openTransactions(w.f.running, id, expected, maxAge)
	done()
	if len(open) == 0 {
		return unavailable
	}

	if err := p.turn.Lock(w.f.running); err != nil {
		return err
	}
	defer p.turn.Unlock()
	if !p.usable || p.unresolved != nil {
		return unavailable
	}
	expected = p.markers.overdue(id, markerDelay) // A transaction may have ended meanwhile.
	maps.DeleteFunc(expected, func(at txnclient.TopicPartition, _ expectedMarker) bool { return !open[at].Open })
	ctx, cancel := context.WithTimeout(w.f.running, kclient.StepTimeout(w.f.client.Timeout))
	defer cancel()
	err = w.confirmMarkers(ctx, id, expected)
	if txnclient.EndsEpoch(err) {
		p.usable = false
		w.markFenced(err)
	}
	return cmp.Or(err, unavailable)
}

// awaitMarkers waits until the last marker is confirmed in each partition of tx that has had an abort or a pause (rule 2). The caller has
// the producer's turn.
func (w *Writer) awaitMarkers(ctx context.Context, tx *transaction) error {
	id := w.producer.ID // The markers of this producer id do not affect the records of a former one.
	expected := writtenBy(w.producer.markers.overdue(id, markerPause), tx.parts...)
	if len(expected) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, tx.timeout, errMarkerUnconfirmed)
	defer cancel()
	for backoff := newRequestBackoff(noLimit); ; {
		err := w.confirmMarkers(ctx, id, expected)
		if stopped := w.canSend(); stopped != nil {
			return tx.opaqueIfShared(stopped)
		}
		tx.unavailable = slices.Collect(maps.Keys(expected))
		if txnclient.Classify(err) != txnclient.Transient {
			return err
		}
		if err := w.waitRetry(ctx, tx, &backoff, err); err != nil {
			return err
		}
	}
}

// mayLackMarker reports whether a batch's error means that the partition's last marker may have been skipped. The caller then ends the
// transaction instead of retrying the batch, and the next one confirms the marker first (rule 2). Otherwise the batch could be written
// after the leader's return, and an abort would discard the earlier records too.
func (w *Writer) mayLackMarker(b *txnclient.Batch, err error) bool {
	return errors.Is(err, kerr.LeaderNotAvailable) && w.producer.markers.has(w.producer.ID, b.TopicPartition)
}

var (
	errMarkerUnconfirmed = outageError{errors.New("an output partition has not confirmed the end of an earlier transaction")}
	errMarkerReplaced    = errors.New("a transaction's marker was sent again, and is not confirmed yet")
)

// openTransactions returns the expected partitions in which the producer has an open transaction, and the error of any that is
// unavailable. It stops expecting a marker in all other partitions, including those that it may not describe, and deletes them from
// expected.
func (w *Writer) openTransactions(ctx context.Context, id int64, expected markersByPartition, maxAge time.Duration) (
	open map[txnclient.TopicPartition]txnclient.ProducerState, unavailable error,
) {
	states := w.f.describeProducer(ctx, id, w.f.mayLackMarkers(ctx, expected, maxAge), maxAge)
	open = map[txnclient.TopicPartition]txnclient.ProducerState{}
	for at, marker := range expected {
		state := states[at]
		if state.Open {
			open[at] = state
			continue
		}
		if txnclient.Classify(state.Err) == txnclient.Transient && !txnclient.Deleted(state.Err) {
			unavailable = state.Err
			continue
		}
		w.producer.markers.remove(id, at, marker)
		delete(expected, at)
	}
	return open, unavailable
}

// mayLackMarkers returns the partitions whose last stable offset does not prove the expected marker. Only those are described,
// because that response lists every producer that has written to the partition in the last day.
func (f *Fence) mayLackMarkers(ctx context.Context, expected markersByPartition, maxAge time.Duration) []txnclient.TopicPartition {
	partitions := slices.Collect(maps.Keys(expected))
	f.checkReadACLs(ctx, partitions)
	provable := slices.DeleteFunc(slices.Clone(partitions), func(at txnclient.TopicPartition) bool {
		return expected[at].stableAt == 0 || !f.refused.isReadable(at.Topic)
	})
	stable := f.client.LastStableOffsets(ctx, provable, maxAge)
	return slices.DeleteFunc(partitions, func(at txnclient.TopicPartition) bool {
		offset, listed := stable[at]
		return listed && offset >= expected[at].stableAt
	})
}

// confirmMarkers checks the expected markers, and replaces or reports the missing ones (rule 3). It deletes the confirmed partitions from
// expected, and returns an error if any is left. The caller has the producer's turn.
func (w *Writer) confirmMarkers(ctx context.Context, id int64, expected markersByPartition) error {
	p := w.producer
	if err := w.canSend(); err != nil { // A new epoch could fence the id's next owner.
		return err
	}
	if p.needsEpoch || id != p.ID { // The coordinator grants an epoch only after it has sent its markers.
		if err := w.bumpEpoch(ctx, &transaction{timeout: p.timeout}, noLimit); err != nil {
			return err
		}
	}
	open, unavailable := w.openTransactions(ctx, id, expected, txnclient.MetadataMinAge)
	missing := map[ownership.Outcome][]txnclient.TopicPartition{}
	for at, state := range open {
		outcome := expected[at].outcomeOf(state)
		if outcome != ownership.Unknown && id == p.ID {
			missing[outcome] = append(missing[outcome], at)
			continue
		}
		w.reportSkippedMarker(ownership.TroubleDataLoss, at, whyIrreplaceable(outcome, state.Start))
		p.markers.remove(id, at, expected[at])
		delete(expected, at)
	}
	for _, outcome := range []ownership.Outcome{ownership.Applied, ownership.NotApplied} {
		if partitions := missing[outcome]; len(partitions) > 0 {
			return cmp.Or(w.replaceMarkers(ctx, partitions, outcome == ownership.Applied), errMarkerReplaced)
		}
	}
	return unavailable
}

func whyIrreplaceable(outcome ownership.Outcome, start int64) string {
	const changed = "the producer id has changed, so the %s records at offset %d block consumers until you %s"
	switch outcome {
	case ownership.Applied:
		return fmt.Sprintf(changed, "committed", start, "write them again and run kafka-transactions.sh abort")
	case ownership.NotApplied:
		return fmt.Sprintf(changed, "aborted", start, "run kafka-transactions.sh abort")
	}
	return fmt.Sprintf("only a former owner knew the outcome at offset %d", start)
}

func (w *Writer) reportSkippedMarker(kind ownership.TroubleKind, at txnclient.TopicPartition, result string) {
	w.f.ReportTrouble(kind, fmt.Errorf("%s has no marker for a transaction of %s, and %s; brokers with the bug KAFKA-20734 skip "+
		"partitions that have no leader, so keep a replica of each output partition in sync", at, w.label, result))
}

// isSkipped reports whether a marker is still missing after the coordinator has sent all that it will send. A busy broker's
// marker can be merely late. Only the report depends on the result.
func (w *Writer) isSkipped(ctx context.Context, at txnclient.TopicPartition) bool {
	if w.f.client.IsEnding(ctx, w.txnID) {
		return false
	}
	states := w.f.describeProducer(ctx, w.producer.ID, []txnclient.TopicPartition{at}, txnclient.MetadataMinAge)
	return states[at].Open
}

// replaceMarkers runs an empty transaction in the partitions. It fails with CONCURRENT_TRANSACTIONS if the coordinator is
// still sending the original markers.
func (w *Writer) replaceMarkers(ctx context.Context, partitions []txnclient.TopicPartition, commit bool) error {
	p := w.producer
	skipped := w.isSkipped(ctx, partitions[0])
	add := func() error {
		_, err := w.f.client.AddPartitions(ctx, p.ProducerID, partitions)
		return err
	}
	err := add()
	if errors.Is(err, kerr.ConcurrentTransactions) {
		return err
	}
	// An abort could now discard committed records, so the caller's context no longer applies.
	ctx, cancel := context.WithTimeoutCause(w.f.running, p.timeout, errMarkerUnconfirmed)
	defer cancel()
	p.open = true
	p.needsEpoch = true
	empty := &transaction{timeout: p.timeout}
	if err == nil && skipped {
		defer w.reportSkippedMarker(ownership.TroubleOutage, partitions[0], "this process sends it again")
	}
	if err != nil {
		if err := w.retryRequest(ctx, empty, add); err != nil {
			return err
		}
	}
	return w.retryRequest(ctx, empty, func() error { return w.endTxn(ctx, commit) })
}
