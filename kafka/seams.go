package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// seams is where the other parts of this package, fenced transactions and Worker,
// take part in an Ownership. They are given to open, which New calls with none. A
// grant is what all of them get: one claim of one slot, with its tenure.
//
//	assigned → claim appended → read back → prepare → proof → Held → held
//
// The group's client fetches no records. Whoever works on records fetches them on a
// client of its own, from a position that it reads after prepare, so that what it fetches
// delays no proof.
//
// A proof that was sent after the claim was read back is good for a grant whose
// prepare returns after it, as long as its deadline has not passed.
type seams struct {
	// all: every slot that is assigned is claimed, and claimed again when its tenure
	// was lost, until it is released. Otherwise slots are claimed when somebody waits
	// for them.
	all bool
	// prepare, if not nil, runs for each claim after it was read back and before its
	// tenure can become Held, so nothing of the slot has been read or handed out
	// (DESIGN 6: InitProducerID comes here). Up to prepareParallel run at once, each in
	// a goroutine of its own; ctx ends when the slot is taken away or Close begins, and
	// after three times Timing.RequestTimeout. An error is told to the hooks as trouble,
	// and it is called again, after a pause, for as long as the claim stands.
	prepare func(ctx context.Context, g *grant) error
	// held, if not nil, is told each grant once, when its tenure becomes Held for the
	// first time. It must not block. The tenure then belongs to it: it calls Release.
	held func(g *grant)
}

// prepareParallel bounds how many slots are prepared at once: 64 in flight is where
// InitProducerID for 1,000 ids on one client takes the least time.
const prepareParallel = 64

// groupMeta is a member id and a generation, as a transaction commits offsets with.
type groupMeta struct {
	member     string
	generation int32
}

// meta returns the group metadata of the grant, for transactions that begin now. It
// is taken when the slot is claimed and renewed only inside the callbacks of the group's
// client, for slots that stay: from no other place does the generation say that the slot
// was still ours in it (facts: a transaction that asks the client for the live one
// defeats the fence). ok is false once the tenure is over.
func (g *grant) meta() (groupMeta, bool) {
	m := g.metadata.Load()
	if m == nil || finished(g.tenure()) {
		return groupMeta{}, false
	}
	return *m, true
}

// putOut returns the group's word that the tenure is over, or nil. A process that slept
// past its lease and its grace ended the tenure by its own clock, before it was told.
func (g *grant) putOut() error {
	err := g.tenure().Err()
	if errors.Is(err, ownership.ErrRefused) {
		return err
	}
	g.o.mu.Lock()
	defer g.o.mu.Unlock()
	if errors.Is(err, ownership.ErrExpired) && g.slot.assignment != g.assignment {
		return fmt.Errorf("%w: the slot is not this member's any more: %w", ownership.ErrRefused, err)
	}
	return nil
}

// grantOf returns the grant of a tenure that was handed out by o, or nil.
func (o *Ownership) grantOf(t interface{ Resource() string }) *grant {
	name, err := o.slotOf(t.Resource())
	if err != nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if s := o.slots[name]; s != nil && s.grant != nil && any(s.grant.driver.Tenure()) == any(t) {
		return s.grant
	}
	return nil
}

// finished reports whether t has ended and is not draining, so that it can never commit again.
func finished(t *ownership.Tenure) bool { return t.State().Terminal() && t.CanCommit() != nil }
