package hint

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// Publisher keeps one hint up to date. It writes after each change, retries failures and refreshes the TTL. Changes that
// arrive during a write share the next write.
type Publisher struct {
	store   Store
	hint    Hint
	timeout *ctxutil.Timeout
	value   func() string
	changed chan struct{}

	mu   sync.Mutex
	next *write // the write that has not started yet
}

type write struct {
	done chan struct{}
	err  error
}

// NewPublisher returns a Publisher for the scope, key and TTL of h. It calls value before each write.
func NewPublisher(store Store, h Hint, timeout time.Duration, value func() string) *Publisher {
	return &Publisher{store: store, hint: h, timeout: ctxutil.NewTimeout(timeout), value: value, changed: make(chan struct{}, 1), next: &write{done: make(chan struct{})}}
}

// Run publishes from the first change until ctx ends, and passes each write's result to report.
func (p *Publisher) Run(ctx context.Context, report func(error)) {
	refresh := p.hint.TTL / 4
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: refresh}
	for delay := refresh; ; {
		select {
		case <-ctx.Done():
			return
		case <-p.changed:
		case <-time.After(delay):
		}
		p.mu.Lock()
		w := p.next
		p.next = &write{done: make(chan struct{})}
		p.mu.Unlock()

		p.hint.Value, p.hint.Version = p.value(), max(p.hint.Version+1, time.Now().UnixMicro())
		request, cancel := p.timeout.Request(ctx)
		w.err = p.store.PutHint(request, p.hint)
		cancel()
		if ctx.Err() == nil {
			report(w.err)
		}
		close(w.done)
		if delay = refresh; w.err != nil {
			delay = backoff.Next()
		} else {
			backoff.Reset()
		}
	}
}

// Changed schedules a write.
func (p *Publisher) Changed() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// Flush schedules a write and waits for its result, for at most the time that it and a write in flight can take.
func (p *Publisher) Flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*p.timeout.Next())
	defer cancel()
	p.mu.Lock()
	w := p.next
	p.mu.Unlock()
	p.Changed()
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
