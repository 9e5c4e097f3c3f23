package ownership

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"
)

// turns has the calls of Run for each resource of each Ownership. The first call runs, and the others wait in order.
var turns = struct {
	sync.Mutex
	byKey map[turnKey]*list.List // of *turn
}{byKey: map[turnKey]*list.List{}}

type turnKey struct {
	own      Ownership
	resource string
}

// turn is one call of Run.
type turn struct {
	began   time.Time      // zero while the call waits; guarded by turns
	second  chan time.Time // receives the first call's began, when this call becomes the second
	running chan struct{}  // closed when this call becomes the first
}

// watchAfter is how long a call of Run lasts before the next one starts to watch for Close. A Watch costs requests, and most
// calls end sooner.
const watchAfter = time.Second

// enter serializes the calls of Run for one resource of one Ownership.
func enter(ctx context.Context, own Ownership, resource string) (leave func(), err error) {
	if !reflect.ValueOf(own).Comparable() {
		return func() {}, nil // own cannot be a map key; the backend still excludes the calls
	}
	key := turnKey{own, resource}
	mine := &turn{second: make(chan time.Time, 1), running: make(chan struct{})}

	turns.Lock()
	calls := turns.byKey[key]
	if calls == nil {
		calls = list.New()
		turns.byKey[key] = calls
	}
	element := calls.PushBack(mine)
	if calls.Len() <= 2 {
		advanceTurns(key, calls)
	}
	turns.Unlock()

	leave = func() {
		turns.Lock()
		defer turns.Unlock()
		calls.Remove(element)
		advanceTurns(key, calls)
	}
	if err := mine.await(ctx, own, resource); err != nil {
		leave()
		return nil, err
	}
	return leave, nil
}

// advanceTurns tells the first two calls their positions. The caller holds the lock of turns.
func advanceTurns(key turnKey, calls *list.List) {
	if calls.Len() == 0 {
		delete(turns.byKey, key)
		return
	}
	first := calls.Front().Value.(*turn)
	if first.began.IsZero() {
		first.began = time.Now()
		close(first.running)
	}
	if next := calls.Front().Next(); next != nil {
		select {
		case next.Value.(*turn).second <- first.began:
		default: // It has been told already.
		}
	}
}

// await waits until the calls ahead have ended. The body of the first may ignore its context and outlast Close, so the second
// call watches for Close. When it has returned, the third does.
func (t *turn) await(ctx context.Context, own Ownership, resource string) error {
	var watchTime <-chan time.Time
	for {
		select {
		case <-t.running:
			return nil
		case began := <-t.second:
			watchTime = time.After(time.Until(began.Add(watchAfter)))
		case <-watchTime:
			return t.awaitWithWatch(ctx, own, resource)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (t *turn) awaitWithWatch(ctx context.Context, own Ownership, resource string) error {
	watching, stop := context.WithCancel(ctx)
	closed := make(chan error, 1)
	var watch sync.WaitGroup
	watch.Go(func() {
		for _, err := range own.Watch(watching, resource) {
			if errors.Is(err, ErrClosed) {
				closed <- err
				return
			}
		}
	})
	defer watch.Wait()
	defer stop()
	select {
	case <-t.running:
		return nil
	case err := <-closed:
		return fmt.Errorf("waiting for another Run of %s to end: %w", resource, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
