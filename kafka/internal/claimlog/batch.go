package claimlog

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Each Produce request makes the followers and every process of the group fetch, which costs far more than its records do. So
// concurrent appends share requests:
//
//  1. An append waits for the request in flight, and is sent with all others that have arrived by then. That adds little time,
//     because a broker handles the requests of a connection one after the other.
//  2. It waits for at most maxBatchWait, so requests still overlap on a link with a long round trip.
//  3. One response wakes many callers, and the first of them would be sent alone. So after a shared request, the sender first yields
//     to the goroutines that are ready. A process with one caller neither waits nor yields.
const (
	maxBatchWait = 25 * time.Millisecond
	yieldPeriod  = time.Second // For how long rule 3 applies after a shared request.
)

// batcher combines concurrent appends. It is safe for concurrent use.
type batcher struct {
	send func([]*kgo.Record) kgo.ProduceResults

	mu       sync.Mutex
	open     *batch        // The batch that still takes records, or nil.
	lastDone chan struct{} // Of the newest batch, or nil.
	sharedAt time.Time     // When an append last joined another.
}

type batch struct {
	records  []*kgo.Record
	done     chan struct{}
	failures map[*kgo.Record]error // Complete when done is closed.
}

// produce sends records in their order, and returns the first of their errors. They are still sent if ctx ends meanwhile.
func (b *batcher) produce(ctx context.Context, records []*kgo.Record) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	joined := b.add(records)
	select {
	case <-joined.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for _, r := range records {
		if err := joined.failures[r]; err != nil {
			return err
		}
	}
	return nil
}

func (b *batcher) add(records []*kgo.Record) *batch {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open != nil {
		b.sharedAt = time.Now()
	} else {
		b.open = &batch{done: make(chan struct{}), failures: map[*kgo.Record]error{}}
		go b.sendAfter(b.lastDone, time.Since(b.sharedAt) < yieldPeriod)
		b.lastDone = b.open.done
	}
	b.open.records = append(b.open.records, records...)
	return b.open
}

// sendAfter sends the open batch after the previous one, if there is one.
func (b *batcher) sendAfter(previousDone <-chan struct{}, yield bool) {
	if previousDone != nil {
		select {
		case <-previousDone:
		case <-time.After(maxBatchWait):
		}
	}
	if yield {
		runtime.Gosched()
	}
	sent := b.takeOpen()
	defer close(sent.done)
	for _, result := range b.send(sent.records) {
		if result.Err != nil {
			sent.failures[result.Record] = result.Err
		}
	}
}

func (b *batcher) takeOpen() *batch {
	b.mu.Lock()
	defer b.mu.Unlock()
	taken := b.open
	b.open = nil
	return taken
}
