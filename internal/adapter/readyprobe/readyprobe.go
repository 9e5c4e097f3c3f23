// Package readyprobe lets a backend tell a health.Readiness what its sessions do not show. Other hooks hear nothing of it.
package readyprobe

import (
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// A Condition makes an owner ready until a time, even without a session. Afterwards it makes the whole process unready.
type Condition struct {
	ReadyUntil time.Time
	Reason     error // Why the process is unready afterwards. The probe's response shows it, so it has no addresses or names.
}

// Conditions has at most one Condition for each owner. A hook embeds it, so it must have no exported method.
type Conditions struct {
	mu      sync.Mutex
	byOwner map[ownership.Owner]Condition
}

type hook interface {
	set(ownership.Owner, Condition)
}

func (c *Conditions) set(owner ownership.Owner, condition Condition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if condition.Reason == nil {
		delete(c.byOwner, owner)
		return
	}
	if c.byOwner == nil {
		c.byOwner = map[ownership.Owner]Condition{}
	}
	c.byOwner[owner] = condition
}

// Set replaces an owner's condition. The zero Condition removes it.
func Set(hooks ownership.Hooks, owner ownership.Owner, condition Condition) {
	ownership.Each(hooks, func(h hook) { h.set(owner, condition) })
}

// Check returns the reason of a condition that makes the process unready. Otherwise it reports whether one makes it ready.
func Check(c *Conditions) (ready bool, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, condition := range c.byOwner {
		if time.Until(condition.ReadyUntil) <= 0 {
			return false, condition.Reason
		}
	}
	return len(c.byOwner) > 0, nil
}
