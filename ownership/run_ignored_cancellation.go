package ownership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
)

// stopTime is how long failing work may take to return after its cancellation. A SQL fence can need 12 s to roll back.
const stopTime = 15 * time.Second

var errIgnoresCancellation = fmt.Errorf("%w, and has not returned within %v of its cancellation; look for a call that ignores its context", ErrStalled, stopTime)

// loseIfIgnored ends the tenure if its work was cancelled for lack of success, and does not return. A driver that ignores its
// context would otherwise keep the resource for as long as its call hangs. The work may still be running, so this is a loss:
// ExitOnLoss fires, and the grant stays until the safe deadline. Call returned when the work has returned.
func loseIfIgnored(ctx context.Context, t *Tenure) (returned func()) {
	hasReturned := make(chan struct{})
	done := make(chan struct{})
	unlink := context.AfterFunc(ctx, func() {
		defer close(done)
		if !errors.Is(context.Cause(ctx), storewatch.ErrNoSuccess) {
			return
		}
		select {
		case <-time.After(stopTime):
			(&Driver{t}).Lose(errIgnoresCancellation)
		case <-hasReturned:
		}
	})
	return func() {
		close(hasReturned)
		if !unlink() {
			<-done
		}
	}
}
