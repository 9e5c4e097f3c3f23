package run

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// announceDelay spares a short wait the message and its requests.
const announceDelay = 500 * time.Millisecond

// announceHolders says whom the run waits for, until stop is called. It does so only on a terminal, because cron mails all
// output.
func (o *runOptions) announceHolders(ctx context.Context, own ownership.Ownership, resource string) (stop func()) {
	if o.noWait || !console.IsTerminal(o.Stderr) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if retry.Sleep(ctx, announceDelay) != nil {
			return
		}
		var announced ownership.Token
		for h, err := range own.Watch(ctx, resource) {
			if err != nil || h.Vacant() || h.Token == announced || isSelf(own, h.Owner) { // Acquire reports the errors.
				continue
			}
			announced = h.Token
			o.Notice("waiting: %v", heldError(h))
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// isSelf recognises this process, which the watch can show as the holder just before Acquire returns.
func isSelf(own ownership.Ownership, owner ownership.Owner) bool {
	self, ok := own.(interface{ Owner() ownership.Owner })
	return ok && self.Owner() == owner
}
