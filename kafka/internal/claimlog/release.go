package claimlog

import (
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// BoundRelease returns a function that reports the outcome of a release to done. If it is not called within ttl, done
// gets ErrUnknown instead, so that Release returns during an outage even if its context never ends.
func BoundRelease(ttl time.Duration, done func(error)) func(error) {
	late := time.AfterFunc(ttl, func() {
		done(fmt.Errorf("the claims log has not taken the release for %v, and it is retried in the background: %w", ttl, ownership.ErrUnknown))
	})
	return func(err error) {
		if late.Stop() {
			done(err)
		}
	}
}
