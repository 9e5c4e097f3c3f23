package mode

import (
	"github.com/tenure-go/tenure/internal/base/wake"
)

// Watchers wakes the calls that wait for a change under a name. Its user provides the lock.
type Watchers map[string]*wake.Broadcast

// Next returns a channel that is closed at the next Wake of name, or at the next WakeAll.
func (w Watchers) Next(name string) <-chan struct{} {
	if w[name] == nil {
		w[name] = new(wake.Broadcast)
	}
	return w[name].Next()
}

// Wake wakes the calls that wait for name.
func (w Watchers) Wake(name string) {
	if b := w[name]; b != nil {
		b.Notify()
		delete(w, name)
	}
}

// WakeAll wakes every call. That also frees the entries of calls that have ended.
func (w Watchers) WakeAll() {
	for _, b := range w {
		b.Notify()
	}
	clear(w)
}
