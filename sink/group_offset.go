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

// groupCommitter copies a partition's stored offset to the consumer group, for lag monitoring. Correctness does not depend
// on it, so it runs in the background and leaves failures to its next attempt.
type groupCommitter struct {
	next    atomic.Int64
	closing chan struct{}
	loop    sync.WaitGroup
}

func startGroupCommitter(ctx context.Context, p *kafka.Partition) *groupCommitter {
	g := &groupCommitter{closing: make(chan struct{})}
	committed := p.Start()
	g.set(committed)
	g.loop.Go(func() {
		for tick, last := time.Tick(groupCommitInterval), false; !last; {
			select {
			case <-tick:
			case <-g.closing:
				last = true
			}
			if next := g.next.Load(); next != committed && ctx.Err() == nil {
				attempt, cancel := context.WithTimeout(ctx, groupCommitTimeout)
				if _, err := p.CommitOffset(attempt, next); err == nil {
					committed = next
				}
				cancel()
			}
		}
	})
	return g
}

func (g *groupCommitter) set(next int64) { g.next.Store(next) }

// close commits a last time.
func (g *groupCommitter) close() {
	close(g.closing)
	g.loop.Wait()
}
