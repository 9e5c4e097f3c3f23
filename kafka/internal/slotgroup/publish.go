package slotgroup

import (
	"context"
	"math"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
)

// Status records in the claims log say which tenures are held and which have ended. Holder, Watch and
// History read them. Safety does not depend on them, so they are appended in the background.

// status returns the status record of g.
func (g *Grant) status(held bool) claimlog.Record {
	return claimlog.Record{Kind: claimlog.KindStatus, Resource: g.resource, Attempt: g.attempt, Owner: g.m.owner.String(), Token: g.token, Held: held}
}

// publishHeld records that g is held. The caller holds mu, which keeps a resource's records in order.
func (m *Member) publishHeld(g *Grant) {
	m.statusQueue.Add(g.status(true), func(error) { close(g.published) })
}

// publishEnded records that g has ended. The caller holds mu.
func (m *Member) publishEnded(g *Grant, done func(error)) {
	m.statusQueue.Add(g.status(false), done)
}

// findDeadHolders finds tenures of other processes that the log shows as held in slots assigned here.
// Call reap after a proof that was sent later has succeeded: the proof shows that those tenures are
// over, and reap records their end.
func (m *Member) findDeadHolders(log *claimlog.Log) (reap func()) {
	assignment := func(r claimlog.Record) uint64 {
		if name := m.slotOf(r.Resource); m.slots[name] != nil && m.grantFor(r.Resource) == nil {
			return m.slots[name].assignment
		}
		return 0
	}
	held, dead := log.HeldByOthers(m.owner), map[claimlog.Record]uint64{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range held {
		if a := assignment(r); a != 0 {
			dead[r] = a
		}
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		for r, a := range dead {
			if assignment(r) == a {
				m.slots[m.slotOf(r.Resource)].reaped = r.Token
				r.Held = false
				m.statusQueue.Add(r, nil)
			}
		}
	}
}

// endAbsentHolders records the end of the tenures whose members have left a converted group. Their slots get no
// new owner that would do so.
func (m *Member) endAbsentHolders(log *claimlog.Log, group groupinfo.Description, readTo int64) {
	for _, r := range log.HeldByOthers(m.owner) {
		if h := log.Holder(r.Resource, r.Resource); h.Token == r.Token && !group.Includes(h, readTo) {
			r.Held = false
			m.statusQueue.Add(r, nil)
		}
	}
}

// publishLoop appends the queued records until the Member has closed. A duplicate is harmless.
func (m *Member) publishLoop() {
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: m.timing.RequestTimeout}
	m.statusQueue.Run(m.Background(), math.MaxInt, backoff, m.publish)
}

// publish appends, for each resource in batch, the last record with the highest token.
func (m *Member) publish(ctx context.Context, batch []claimlog.Record) error {
	log, err := m.Log()
	if err != nil {
		return err
	}
	newest := map[string]claimlog.Record{}
	for _, r := range batch {
		if r.Token >= newest[r.Resource].Token {
			newest[r.Resource] = r
		}
	}
	ctx, cancel := m.Timeout().Requests(ctx, 4)
	defer cancel()
	var records []claimlog.Record
	for _, r := range newest {
		if r.Held && m.role.Address != "" { // First, so that no reader sees the holder without it.
			records = append(records, claimlog.Record{Kind: claimlog.KindAddress, Resource: r.Resource, Owner: r.Owner, Token: r.Token, Address: m.role.Address})
		}
		records = append(records, r)
	}
	return log.Publish(ctx, records...)
}
