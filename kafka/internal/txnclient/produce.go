package txnclient

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// maxRequestBytes keeps a Produce request well below the brokers' default socket.request.max.bytes.
const maxRequestBytes = 16 << 20

// maxRequestBatches keeps a request to many partitions within its timeout.
const maxRequestBatches = 128

// maxPipelined is the number of a transaction's requests in flight to one leader. A leader recognizes the retries of only a
// producer's last five batches.
const maxPipelined = 4

// Produce sends batches to all leaders in parallel, and returns the result for each batch that it tried. It starts no request
// after an error.
func (c *Client) Produce(ctx context.Context, txnID string, batches []*Batch, maxAge time.Duration) map[*Batch]error {
	c.measureCompression(batches)
	round := &produceRound{c: c, txnID: txnID, results: make(map[*Batch]error, len(batches))}
	byLeader := round.findLeaders(ctx, batches, maxAge)
	for leader, batches := range byLeader {
		round.running.Go(func() { round.sendAll(ctx, leader, batches) })
	}
	round.running.Wait()
	if round.failed.Load() {
		round.dropFollowingErrors(batches)
		c.FindBrokers() // Another broker may have taken a leader's address.
	}
	c.reportWritten(round.results)
	return round.results
}

// produceRound is one call of Produce.
type produceRound struct {
	c       *Client
	txnID   string
	running sync.WaitGroup
	failed  atomic.Bool

	mu      sync.Mutex
	results map[*Batch]error
}

// findLeaders looks each partition up once, so that all its batches go to one broker.
func (r *produceRound) findLeaders(ctx context.Context, batches []*Batch, maxAge time.Duration) map[int32][]*Batch {
	replicas := map[TopicPartition]Replicas{}
	byLeader := map[int32][]*Batch{}
	for _, b := range batches {
		var found bool
		if b.Replicas, found = replicas[b.TopicPartition]; !found {
			var err error
			if b.Replicas, err = r.c.Replicas(ctx, b.TopicPartition, maxAge); err != nil {
				r.results[b] = err
			}
			replicas[b.TopicPartition] = b.Replicas
		}
		if b.Replicas != noLeader {
			byLeader[b.Replicas.Leader] = append(byLeader[b.Replicas.Leader], b)
		}
	}
	return byLeader
}

// sendAll starts the requests to one leader in order. Under a quota it sends one at a time, because more would only wait.
func (r *produceRound) sendAll(ctx context.Context, leader int32, batches []*Batch) {
	var inFlight []<-chan struct{}
	for len(batches) > 0 {
		for len(inFlight) >= maxPipelined || len(inFlight) > 0 && r.c.hasQuota(leader) {
			<-inFlight[0]
			inFlight = inFlight[1:]
		}
		if r.failed.Load() {
			return
		}
		var next []*Batch
		next, batches = cutRequest(batches, min(r.c.Window.Size()/maxPipelined, maxRequestBytes))
		inFlight = append(inFlight, r.start(ctx, leader, next))
	}
}

// cutRequest returns the batches of the next request. It has at least one, and at most the first of each partition.
func cutRequest(batches []*Batch, maxBytes int) (next, rest []*Batch) {
	seen := map[TopicPartition]bool{}
	bytes := 0
	for _, b := range batches {
		fits := len(next) < maxRequestBatches && bytes+len(b.raw) <= maxBytes
		if len(next) == 0 || fits && !seen[b.TopicPartition] {
			next = append(next, b)
			bytes += len(b.raw)
		} else {
			rest = append(rest, b)
		}
		seen[b.TopicPartition] = true
	}
	return next, rest
}

// start returns when no later request can overtake this one. The channel is closed when the request has its results.
func (r *produceRound) start(ctx context.Context, leader int32, batches []*Batch) <-chan struct{} {
	encoded := wake.NewSignal()
	done := make(chan struct{})
	r.running.Go(func() {
		defer close(done)
		results := r.c.produce(ctx, leader, r.txnID, batches, encoded)
		r.mu.Lock()
		defer r.mu.Unlock()
		for b, err := range results {
			r.results[b] = err
			if err != nil {
				r.failed.Store(true)
			}
		}
	})
	select {
	case <-encoded:
	case <-done:
	}
	return done
}

// dropFollowingErrors treats a batch as not tried if the leader has refused it only because an earlier one has failed.
func (r *produceRound) dropFollowingErrors(batches []*Batch) {
	failed := map[TopicPartition]bool{}
	for _, b := range batches {
		err := r.results[b]
		if failed[b.TopicPartition] && errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			delete(r.results, b)
		} else if err != nil {
			failed[b.TopicPartition] = true
		}
	}
}

// reportWritten passes the appended batches to the user's kgo hooks.
func (c *Client) reportWritten(results map[*Batch]error) {
	plugins := kclient.PluginsOf(c.producer)
	kclient.Notify(plugins, func(h kgo.HookProduceBatchWritten) {
		for b, err := range results {
			if err == nil {
				h.OnProduceBatchWritten(plugins.Broker(b.Replicas.Leader), b.Topic, b.Partition, b.metrics)
			}
		}
	})
}

// PartitionsOf returns the distinct partitions of batches.
func PartitionsOf(batches []*Batch) (partitions []TopicPartition) {
	seen := map[TopicPartition]bool{}
	for _, b := range batches {
		if !seen[b.TopicPartition] {
			seen[b.TopicPartition] = true
			partitions = append(partitions, b.TopicPartition)
		}
	}
	return partitions
}
