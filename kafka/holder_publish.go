package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
)

// Status records in the claims log say which tenures are held and which have ended. Holder, Watch and
// History read them. Safety does not depend on them, so they are appended in the background.

// note returns the status record of g.
func (g *grant) note(held bool) record {
	return record{kind: kindNote, slot: g.resource, attempt: g.attempt, owner: g.o.owner.String(), token: g.token, held: held}
}

// publishHeld records that g is held. The caller holds mu, which keeps a resource's records in order.
func (o *Ownership) publishHeld(g *grant) {
	// If the slot itself is claimed, its own status record takes the place of the summary.
	if s := g.slot; s.grant == nil && !s.claiming && g.token > s.summary {
		s.summary = g.token
		o.notes.put(summaryRecord(s.name, o.owner, s.summary, true), nil)
	}
	o.notes.put(g.note(true), func(error) { close(g.noted) })
}

// publishEnded records that g, already removed from its slot, has ended. The caller holds mu.
func (o *Ownership) publishEnded(g *grant, done func(error)) {
	if s := g.slot; s.summary != 0 && !slices.ContainsFunc(s.appendGrants(nil), (*grant).wasHeld) {
		o.notes.put(summaryRecord(s.name, o.owner, s.summary, false), nil)
		s.summary = 0
	}
	o.notes.put(g.note(false), done)
}

// findDeadHolders finds tenures of other processes that the log shows as held in slots assigned here.
// Call reap after a proof that was sent later has succeeded: the proof shows that those tenures are
// over, and reap records their end.
func (o *Ownership) findDeadHolders(log *claimsLog) (reap func()) {
	assignment := func(r record) uint64 {
		if name, _ := o.slotOf(r.slot); o.slots[name] != nil && o.grantFor(r.slot) == nil {
			return o.slots[name].assignment
		}
		return 0
	}
	held, dead := log.heldByOthers(o.owner), map[record]uint64{}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range held {
		if a := assignment(r); a != 0 {
			dead[r] = a
		}
	}
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		for r, a := range dead {
			if assignment(r) == a {
				r.held = false
				o.notes.put(r, nil)
			}
		}
	}
}

// noter queues status records for publishLoop.
type noter struct {
	bell bell

	mu     sync.Mutex
	queued []pendingNote
	shut   error
}

type pendingNote struct {
	record record
	done   func(error) // Optional. Receives the outcome of this record or of one that replaced it.
}

func (p *noter) put(r record, done func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queued = append(p.queued, pendingNote{r, done})
	if p.shut != nil {
		p.finish(1, p.shut)
	}
	p.bell.ring()
}

// finish removes the first n records and reports their outcome. The caller holds p.mu.
func (p *noter) finish(n int, err error) {
	for _, s := range p.queued[:n] {
		if s.done != nil {
			s.done(err)
		}
	}
	p.queued = slices.Delete(p.queued, 0, n)
}

// publishLoop appends queued records until ctx ends. It retries after any error, because a duplicate is harmless.
func (o *Ownership) publishLoop(ctx context.Context) {
	p := &o.notes
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: o.timing.RequestTimeout}
	for ctx.Err() == nil {
		p.mu.Lock()
		batch := slices.Clone(p.queued)
		p.mu.Unlock()
		switch {
		case len(batch) == 0:
			select {
			case <-ctx.Done():
			case <-p.bell:
			}
		case o.publish(ctx, batch) != nil:
			_ = backoff.Wait(ctx)
		default:
			backoff.Reset()
			p.mu.Lock()
			p.finish(len(batch), nil)
			p.mu.Unlock()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shut = errClosedUnknown
	p.finish(len(p.queued), p.shut)
}

// publish appends, for each resource in batch, the last record with the highest token.
func (o *Ownership) publish(ctx context.Context, batch []pendingNote) error {
	log, err := o.currentLog()
	if err != nil {
		return err
	}
	newest := map[string]record{}
	for _, s := range batch {
		if s.record.token >= newest[s.record.slot].token {
			newest[s.record.slot] = s.record
		}
	}
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
	defer cancel()
	return log.publish(ctx, slices.Collect(maps.Values(newest))...)
}
