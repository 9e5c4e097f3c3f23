package txn

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// expectedMarkers has the partitions in which a transactional id's last marker is not confirmed. A slot's next tenure in
// this process inherits them. See writer_markers.go.
//
// They are kept by producer id, which changes when its epochs run out or the transactional id expires.
type expectedMarkers struct {
	mu         sync.Mutex
	byProducer map[int64]markersByPartition // None of its values is an empty map.
}

type markersByPartition map[txnclient.TopicPartition]expectedMarker

// expectedMarker describes the last transactions in one partition.
type expectedMarker struct {
	commitSent   time.Time // When the last transaction's commit was sent.
	committedEnd int64     // The offset after the last committed record, or 0.
	// stableAt is a last stable offset that proves the last marker, or 0. Only a committed batch has one. An aborted batch may be
	// anywhere in the log, even above the high watermark, where it does not hold the last stable offset back.
	stableAt     int64
	aborted      bool // The last transaction was aborted.
	abortedEpoch int16
}

// outcomeOf returns the outcome of the transaction that a partition shows as open. It returns Unknown if that transaction is not one that
// this process has recorded.
func (m expectedMarker) outcomeOf(open txnclient.ProducerState) ownership.Outcome {
	switch {
	case open.Start < m.committedEnd:
		return ownership.Applied
	case m.aborted && open.Epoch == m.abortedEpoch:
		return ownership.NotApplied
	}
	return ownership.Unknown
}

// add records a batch of a transaction whose outcome is known.
func (e *expectedMarkers) add(tx *transaction, b *txnclient.Batch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byProducer == nil {
		e.byProducer = map[int64]markersByPartition{}
	}
	partitions := e.byProducer[tx.producer.ID]
	if partitions == nil {
		partitions = markersByPartition{}
		e.byProducer[tx.producer.ID] = partitions
	}
	m := partitions[b.TopicPartition]
	m.commitSent = tx.commitSent
	m.aborted = tx.outcome == ownership.NotApplied
	m.stableAt = 0
	if m.aborted {
		m.abortedEpoch = tx.producer.Epoch
	} else if b.Offset >= 0 {
		m.committedEnd = b.Offset + int64(len(b.Records))
		m.stableAt = m.committedEnd
	}
	partitions[b.TopicPartition] = m
}

// producerIDs returns the ids that have an unconfirmed marker.
func (e *expectedMarkers) producerIDs() []int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.byProducer))
}

// overdue returns the partitions in which a producer id's last transaction was aborted, or has ended at least age ago.
func (e *expectedMarkers) overdue(id int64, age time.Duration) markersByPartition {
	e.mu.Lock()
	defer e.mu.Unlock()
	found := markersByPartition{}
	latest := time.Now().Add(-age)
	for at, m := range e.byProducer[id] {
		if m.aborted || !m.commitSent.After(latest) {
			found[at] = m
		}
	}
	return found
}

// remove forgets a partition, unless a transaction has ended there after m.
func (e *expectedMarkers) remove(id int64, at txnclient.TopicPartition, m expectedMarker) {
	e.mu.Lock()
	defer e.mu.Unlock()
	partitions := e.byProducer[id]
	if partitions[at] == m {
		delete(partitions, at)
	}
	if len(partitions) == 0 {
		delete(e.byProducer, id)
	}
}

func (e *expectedMarkers) has(id int64, at txnclient.TopicPartition) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, found := e.byProducer[id][at]
	return found
}

func (e *expectedMarkers) empty() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.byProducer) == 0
}
