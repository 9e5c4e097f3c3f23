// Package wake has the channels with which goroutines wait for a change of shared state.
package wake

// Signal wakes one goroutine. Notifications that arrive before it wakes are coalesced.
type Signal chan struct{}

// NewSignal returns a Signal without a notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Clear removes a notification that nobody has received.
func (s Signal) Clear() {
	select {
	case <-s:
	default:
	}
}

// Broadcast wakes any number of goroutines. Its user must guard it with a mutex.
type Broadcast struct{ c chan struct{} }

// Next returns a channel that the next Notify closes.
func (b *Broadcast) Next() <-chan struct{} {
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

// Notify closes the channel that Next returned.
func (b *Broadcast) Notify() {
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}

// IsClosed reports whether c is closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
