package sinkrun

import (
	"cmp"
	"context"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

const (
	// samples is how many partitions of other members an audit compares.
	samples = 4
	// lastingAfter gives the owner of such a partition two audits to notice a restore by itself.
	lastingAfter = 2 * auditInterval
)

// peerAudit finds members that use another database. No takeover does that while the partitions stay where they are.
// It is for one goroutine.
type peerAudit struct {
	sink    *Sink
	suspect suspect
}

// suspect is another member's partition whose position in this process's database is behind.
type suspect struct {
	name  string
	since time.Time
	// committed is the commit when the suspicion began. A database that only lags will reach it.
	committed sinkctl.Position
}

// check compares a few partitions of other members with this process's database. Once the stored position of one is behind its
// committed offset, later calls read only that partition, until it has caught up.
func (a *peerAudit) check(ctx context.Context) {
	own := map[string]bool{}
	var t *target
	for t = range a.sink.running.snapshot() {
		own[t.name()] = true
	}
	if t == nil {
		return
	}
	if a.suspect.name != "" && !own[a.suspect.name] && a.confirm(ctx, t) {
		return
	}
	a.suspect = suspect{}
	names, _ := sinkctl.Partitions(ctx, t.control)
	names = slices.DeleteFunc(names, func(name string) bool {
		return own[name] || !t.control.Consumes(path.Dir(name))
	})
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names[:min(samples, len(names))] {
		if committed, stored := a.compare(ctx, t, name); lacks(t.control, name, stored, committed) {
			a.suspect = suspect{name: name, since: time.Now(), committed: committed}
			return
		}
	}
}

// confirm reports whether the suspect is still behind, and tells the operator if that has lasted.
func (a *peerAudit) confirm(ctx context.Context, t *target) bool {
	name := a.suspect.name
	committed, stored := a.compare(ctx, t, name)
	if !lacks(t.control, name, stored, committed) || !lacks(t.control, name, stored, a.suspect.committed) {
		return false
	}
	last := cmp.Or(sinkctl.DisagreementOf(t.control, name), &sinkctl.Disagreement{})
	isPublished := last.IsRecurring() && time.Since(last.Time) < sinkctl.RecurringFor/2 // Each write lengthens the claims log.
	if time.Since(a.suspect.since).Round(time.Second) >= lastingAfter && !isPublished {
		found := sinkctl.Disagreement{Committed: committed.Next, Count: max(last.Count+1, sinkctl.RecurringCount)}
		found.Stored = cmp.Or(stored, &sinkpos.Position{}).Next
		t.reportDisagreement(ctx, name, found)
	}
	return true
}

// compare reads the commit of a running partition, and then its stored position. committed is zero if either is unknown.
func (a *peerAudit) compare(ctx context.Context, t *target, name string) (committed sinkctl.Position, stored *sinkpos.Position) {
	if status := sinkctl.StatusOf(t.control, name); status == nil || status.State != sinkctl.Running {
		return sinkctl.Position{}, nil
	}
	topic := path.Dir(name)
	number, _ := strconv.ParseInt(path.Base(name), 10, 32)
	bounded, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	committed, err := t.control.ReadMark(bounded, topic, int32(number))
	if err == nil {
		stored, err = a.sink.readForAudit(ctx, topic, int32(number))
	}
	if err != nil {
		return sinkctl.Position{}, nil
	}
	return committed, stored
}

// lacks is isBehind for a position that may be missing.
func lacks(log sinkctl.Log, partition string, stored *sinkpos.Position, committed sinkctl.Position) bool {
	if stored == nil {
		return committed.Next > 0
	}
	return isBehind(log, partition, *stored, committed)
}
