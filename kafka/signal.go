package kafka

import "context"

// signal wakes one goroutine. Notifications that arrive before it wakes are coalesced.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// broadcast wakes any number of goroutines. Its user must guard it with a mutex.
type broadcast struct{ c chan struct{} }

// next returns a channel that the next notify closes.
func (b *broadcast) next() <-chan struct{} {
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *broadcast) notify() {
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// ctxMutex is a mutex whose lock honours a context. Make it with capacity 1.
type ctxMutex chan struct{}

func (m ctxMutex) lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (m ctxMutex) unlock() { <-m }
