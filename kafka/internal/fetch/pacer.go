package fetch

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/flow"
)

// pacer keeps the fetches of all brokers within a flow.Window. A broker returns at least one batch of any size, so small
// requests are not enough, and on a slow link the brokers must take turns.
type pacer struct {
	window *flow.Window

	mu       sync.Mutex
	expected map[int32]*flow.Entry // The next response of each broker that has a backlog.
}

// backlogBytes is the size of a response after which a similar one is expected.
const backlogBytes = 8 << 10

// received records a response, and waits until the Window has room for the broker's next one. kgo has no hook before a
// request, but it fetches again only after the response's hook has returned.
func (p *pacer) received(ctx context.Context, broker int32, bytes int, took time.Duration) {
	hasBacklog := bytes >= backlogBytes
	p.mu.Lock()
	ended := p.expected[broker]
	if !hasBacklog {
		delete(p.expected, broker)
	}
	p.mu.Unlock()
	if ended == nil {
		p.window.Observe(bytes, took)
	} else {
		p.window.Delivered(ended, bytes, took)
		ended.End()
	}
	if !hasBacklog {
		return
	}
	next, _ := p.window.Start(ctx, bytes) // It is nil after Close.
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected[broker] = next
}

// responseBytes returns the size to ask for. It is a number of whole batches, because a broker fills the rest with a part of a
// batch, which it then sends again.
func (p *pacer) responseBytes(batch int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	size := int64(p.window.Size() / max(1, len(p.expected)))
	if batch == 0 || batch > size {
		return size
	}
	return size / batch * batch
}
