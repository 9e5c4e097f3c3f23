package kafka

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
)

// Status records in the claims log say which tenures are held and which have ended. Holder, Watch and
// History read them. Safety does not depend on them, so they are appended in the background.

// status returns the status record of g.
func (g *grant) status(held bool) claimlog.Record {
	return claimlog.Record{Kind: claimlog.KindStatus, Resource: g.resource, Attempt: g.attempt, Owner: g.o.owner.String(), Token: g.token, Held: held}
}

// publishHeld records that g is held. The caller holds mu, which keeps a resource's records in order.
func (o *Ownership) publishHeld(g *grant) {
	// If the slot itself is claimed, its own status record takes the place of the summary.
	if s := g.slot; s.grant == nil && !s.claiming && g.token > s.summary {
		s.summary = g.token
		o.statusQueue.put(claimlog.Summary(s.name, o.owner, s.summary, true), nil)
	}
	o.statusQueue.put(g.status(true), func(error) { close(g.published) })
}

// publishEnded records that g, already removed from its slot, has ended. The caller holds mu.
func (o *Ownership) publishEnded(g *grant, done func(error)) {
	if s := g.slot; s.summary != 0 && !s.anyHeld() {
		o.statusQueue.put(claimlog.Summary(s.name, o.owner, s.summary, false), nil)
		s.summary = 0
	}
	o.statusQueue.put(g.status(false), done)
}

// findDeadHolders finds tenures of other processes that the log shows as held in slots assigned here.
// Call reap after a proof that was sent later has succeeded: the proof shows that those tenures are
// over, and reap records their end.
func (o *Ownership) findDeadHolders(log *claimlog.Log) (reap func()) {
	assignment := func(r claimlog.Record) uint64 {
		if name, _ := o.cfg.mapping().SlotOf(r.Resource); o.slots[name] != nil && o.grantFor(r.Resource) == nil {
			return o.slots[name].assignment
		}
		return 0
	}
	held, dead := log.HeldByOthers(o.owner), map[claimlog.Record]uint64{}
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
				r.Held = false
				o.statusQueue.put(r, nil)
			}
		}
	}
}

// endAbsentHolders records the end of the tenures whose members have left a converted group. Their slots get no
// new owner that would do so.
func (o *Ownership) endAbsentHolders(log *claimlog.Log, group groupinfo.Description, readTo int64) {
	for _, r := range log.HeldByOthers(o.owner) {
		if h := log.Holder(r.Resource, r.Resource); h.Token == r.Token && !group.Includes(h, readTo) {
			r.Held = false
			o.statusQueue.put(r, nil)
		}
	}
}

// statusQueue queues status records for publishLoop.
type statusQueue struct {
	added wake.Signal

	mu       sync.Mutex
	queued   []pendingStatus
	closeErr error
}

type pendingStatus struct {
	record claimlog.Record
	done   func(error) // Optional. Receives the outcome of this record or of one that replaced it.
}

func (p *statusQueue) put(r claimlog.Record, done func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queued = append(p.queued, pendingStatus{r, done})
	if p.closeErr != nil {
		p.finish(1, p.closeErr)
	}
	p.added.Notify()
}

// finish removes the first n records and reports their outcome. The caller holds p.mu.
func (p *statusQueue) finish(n int, err error) {
	for _, s := range p.queued[:n] {
		if s.done != nil {
			s.done(err)
		}
	}
	p.queued = slices.Delete(p.queued, 0, n)
}

// publishLoop appends queued records until ctx ends. It retries after any error, because a duplicate is harmless.
func (o *Ownership) publishLoop(ctx context.Context) {
	p := &o.statusQueue
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: o.timing.RequestTimeout}
	for ctx.Err() == nil {
		p.mu.Lock()
		batch := slices.Clone(p.queued)
		p.mu.Unlock()
		switch {
		case len(batch) == 0:
			select {
			case <-ctx.Done():
			case <-p.added:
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
	p.closeErr = errClosedUnknown
	p.finish(len(p.queued), p.closeErr)
}

// publish appends, for each resource in batch, the last record with the highest token.
func (o *Ownership) publish(ctx context.Context, batch []pendingStatus) error {
	log, err := o.currentLog()
	if err != nil {
		return err
	}
	newest := map[string]claimlog.Record{}
	for _, s := range batch {
		if s.record.Token >= newest[s.record.Resource].Token {
			newest[s.record.Resource] = s.record
		}
	}
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
	defer cancel()
	var records []claimlog.Record
	for _, r := range newest {
		if r.Held && o.cfg.address != "" { // First, so that no reader sees the holder without it.
			records = append(records, claimlog.Record{Kind: claimlog.KindAddress, Resource: r.Resource, Owner: r.Owner, Token: r.Token, Address: o.cfg.address})
		}
		records = append(records, r)
	}
	return log.Publish(ctx, records...)
}
