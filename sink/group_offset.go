package sink

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/kafka"
)

const (
	groupCommitInterval = time.Second
	groupCommitTimeout  = 5 * time.Second
)

// commitGroupOffsets copies next to the consumer group periodically and on stop, for lag monitoring. Correctness does not
// depend on it, so it runs in the background and leaves failures to its next attempt.
func commitGroupOffsets(ctx context.Context, p *kafka.Partition, next *atomic.Int64) (stop func()) {
	var loop sync.WaitGroup
	stopping, committed := make(chan struct{}), p.Start()
	loop.Go(func() {
		for tick, last := time.Tick(groupCommitInterval), false; !last; {
			select {
			case <-tick:
			case <-stopping:
				last = true
			}
			if offset := next.Load(); offset != committed && ctx.Err() == nil {
				attempt, cancel := context.WithTimeout(ctx, groupCommitTimeout)
				if _, err := p.CommitOffset(attempt, offset); err == nil {
					committed = offset
				}
				cancel()
			}
		}
	})
	return func() { close(stopping); loop.Wait() }
}
