package ctxutil

import "context"

// Mutex is a mutex whose Lock honours a context. Make it with capacity 1, or with more for a semaphore.
type Mutex chan struct{}

// Lock returns the cause of ctx if that ends first.
func (m Mutex) Lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// TryLock reports whether it has locked m without waiting.
func (m Mutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock may be called by any goroutine.
func (m Mutex) Unlock() { <-m }
