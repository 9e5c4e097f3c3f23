package wake

import "sync"

// Once is a sync.Once for a function that blocks, such as Close. Further callers wait on a channel, because a wait for a mutex
// stops virtual time in tests, and the function would then never return.
type Once struct {
	mu   sync.Mutex
	done chan struct{}
}

// Do calls f unless Do has been called before. It returns when the first call's function has returned.
func (o *Once) Do(f func()) {
	done, isFirst := o.begin()
	if !isFirst {
		<-done
		return
	}
	defer close(done)
	f()
}

func (o *Once) begin() (done chan struct{}, isFirst bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	isFirst = o.done == nil
	if isFirst {
		o.done = make(chan struct{})
	}
	return o.done, isFirst
}
