package ownership

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

// turn keeps the calls of Run for one resource of one Ownership apart. A call has the turn from its first tenure until it returns.
// The other calls wait in Acquire, so they find the turn taken only if that call has outlasted a tenure.
type turn struct {
	key    turnKey
	token  chan struct{}          // has an element while a call has the turn
	tenure atomic.Pointer[Tenure] // the last one of that call
	users  int                    // guarded by turns
}

type turnKey struct {
	own      Ownership
	resource string
}

var turns = struct {
	sync.Mutex
	byKey map[turnKey]*turn
}{byKey: map[turnKey]*turn{}}

// turnUser is one call of Run.
type turnUser struct {
	*turn
	hasTurn bool
}

// useTurn returns a user that must call leave.
func useTurn(own Ownership, resource string) *turnUser {
	t := &turn{key: turnKey{own, resource}, token: make(chan struct{}, 1)}
	if !reflect.ValueOf(own).Comparable() {
		return &turnUser{turn: t} // own cannot be a map key; the backend still excludes the calls
	}
	turns.Lock()
	defer turns.Unlock()
	if shared := turns.byKey[t.key]; shared != nil {
		t = shared
	}
	turns.byKey[t.key] = t
	t.users++
	return &turnUser{turn: t}
}

func (u *turnUser) leave() {
	if u.hasTurn {
		<-u.token
	}
	turns.Lock()
	defer turns.Unlock()
	u.users--
	if u.users == 0 { // It is negative for a turn that is not shared.
		delete(turns.byKey, u.key)
	}
}

// returnTime is how long a call keeps its tenure unused, for another call that has released its own and is about to return.
const returnTime = time.Second

var errTurnTaken = errors.New("another call of Run has the turn")

// take takes the turn for a tenure. If that fails, the caller must release the tenure so that another process can use it.
func (u *turnUser) take(ctx context.Context, t *Tenure) error {
	if !u.hasTurn {
		select {
		case u.token <- struct{}{}:
			u.hasTurn = true
		default:
			u.hasTurn = u.takeAfterRelease(ctx, t)
		}
	}
	if !u.hasTurn {
		return errTurnTaken
	}
	u.tenure.Store(t)
	return nil
}

func (u *turnUser) takeAfterRelease(ctx context.Context, t *Tenure) bool {
	if other := u.tenure.Load(); other == nil || !other.releasedByOwner() {
		return false
	}
	select {
	case u.token <- struct{}{}:
		return true
	case <-time.After(returnTime):
	case <-t.Done():
	case <-ctx.Done():
	}
	return false
}

// awaitFree waits until no call has the turn. That call's body may ignore its context and outlast Close, so awaitFree uses a
// Watch to detect Close.
func (u *turnUser) awaitFree(ctx context.Context) error {
	watching, stop := context.WithCancel(ctx)
	closed := make(chan error, 1)
	var watch sync.WaitGroup
	watch.Go(func() {
		for _, err := range u.key.own.Watch(watching, u.key.resource) {
			if errors.Is(err, ErrClosed) {
				closed <- err
				return
			}
		}
	})
	defer watch.Wait()
	defer stop()
	select {
	case u.token <- struct{}{}:
		<-u.token
		return nil
	case err := <-closed:
		return fmt.Errorf("waiting for another Run of %s to end: %w", u.key.resource, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
