package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// claimTask is one resource in a batch of claims.
type claimTask struct {
	slot       *slot
	resource   *resourceState
	assignment uint64
}

func (o *Ownership) reconcileLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.reconcileNow:
			began := time.Now()
			o.reconcile()
			// A pass holds mu while it visits every resource. Without a pause, each waiting call would trigger its own.
			if took := time.Since(began); took > time.Millisecond {
				_ = retry.Sleep(ctx, min(took, 50*time.Millisecond))
			}
		}
	}
}

// reconcile claims, in one batch, every resource that is assigned and wanted. It also releases grants
// that no caller wants and ends those that the log has superseded.
func (o *Ownership) reconcile() {
	var unwanted []*grant
	batch, superseded := map[string]claimTask{}, map[*grant]error{}
	o.mu.Lock()
	log, meta := o.log, o.session.meta
	canClaim := log != nil && o.closing.Err() == nil && o.session.member != "" && !o.session.tracker.Overdue()
	for _, s := range o.slots {
		wantSlot := (o.subscribers > 0 || o.callbacks.claimAll) && (s.releasedIn != s.assignment || o.cfg.shardSet)
		for r := range s.resources {
			wanted := r.waiters > 0 || wantSlot && r.name == s.name
			switch g := r.grant; {
			case g == nil:
				if canClaim && wanted && s.assignment != 0 && !r.claiming && o.yielding[s.name] == 0 && o.canStart(s) {
					r.claiming = true
					batch[r.name] = claimTask{s, r, s.assignment}
				}
			case g.log == log && g.token < o.minToken:
				superseded[g] = fmt.Errorf("%w: token %d is below the log's new base, %d", errTokenObsolete, g.token, o.minToken)
			case g.superseded != nil:
				superseded[g] = g.superseded
			case !wanted && g.discard():
				unwanted = append(unwanted, g)
			}
		}
	}
	rejoin := o.session.rejoin || slices.Contains(slices.Collect(maps.Values(o.yielding)), yieldRequested)
	o.session.rejoin = false
	o.mu.Unlock()
	for g, cause := range superseded {
		o.lose(g, cause)
	}
	if rejoin {
		o.cl.ForceRebalance()
	}
	for _, g := range unwanted {
		_ = g.tenure().Release(ctxutil.Cancelled)
	}
	if len(batch) > 0 {
		o.goroutines.Go(func() { o.claim(log, meta, batch) })
	}
}

// canStart reports whether the member stays, a shard's earlier work has returned, and its backoff has passed. The caller
// holds mu.
func (o *Ownership) canStart(s *slot) bool {
	return o.cfg.health == nil || o.session.leaving == nil && o.cfg.health.MayClaim(int(s.partition))
}

// claim appends a batch of claims and creates a grant for each that is read back while still valid.
func (o *Ownership) claim(log *claimlog.Log, meta txnclient.GroupMeta, batch map[string]claimTask) {
	began := o.clock.Now()
	ctx, cancel := context.WithTimeout(o.closing, 3*o.timing.RequestTimeout)
	granted, err := log.Claim(ctx, o.owner, meta.Member, meta.Generation, o.timing.RequestTimeout, slices.Sorted(maps.Keys(batch)))
	cancel()
	read := o.clock.Now()

	var orphaned []string
	o.mu.Lock()
	for _, c := range granted {
		t := batch[c.Resource]
		delete(batch, c.Resource)
		t.resource.claiming, t.resource.failures, t.resource.claimErr = false, 0, nil
		if t.slot.assignment == t.assignment && log == o.log && o.closing.Err() == nil {
			t.resource.grant = o.newGrant(t, c, log, began, read)
			o.heartbeatNow.Notify()
		} else {
			orphaned = append(orphaned, c.Resource)
			o.prune(t.slot, c.Resource)
		}
	}
	o.mu.Unlock()
	if len(orphaned) > 0 {
		o.reportClaim(ownership.ClaimEvent{Resources: orphaned, Outcome: ownership.NotApplied, Err: cmp.Or(context.Cause(o.closing), ErrNotAssigned)}, began)
	}
	if len(batch) > 0 {
		o.claimFailed(batch, began, err)
	}
	o.reconcileNow.Notify()
}

// claimFailed reports failed claims to waiters and hooks, and allows a retry after a delay.
func (o *Ownership) claimFailed(batch map[string]claimTask, began time.Time, err error) {
	if o.closing.Err() != nil { // Close has interrupted the claims, and an orphaned claim is harmless.
		return
	}
	outcome := ownership.NotApplied
	if errors.Is(err, ownership.ErrUnknown) {
		outcome = ownership.Unknown
	}
	o.reportClaim(ownership.ClaimEvent{Resources: slices.Sorted(maps.Keys(batch)), Outcome: outcome, Err: err}, began)
	for name, t := range batch {
		o.mu.Lock()
		t.resource.failures++
		t.resource.claimErr = err
		t.resource.changed.Notify()
		e := ownership.TroubleEvent{Resource: name, Attempt: t.resource.failures, Waited: o.clock.Now().Sub(began), Err: err}
		o.mu.Unlock()
		o.reportTrouble(e)
	}
	_ = retry.Sleep(o.closing, o.timing.RenewEvery/4)
	o.mu.Lock()
	defer o.mu.Unlock()
	for name, t := range batch {
		t.resource.claiming = false
		o.prune(t.slot, name)
	}
}

// onLogRecord compares each record of the claims log with this process's grants. The log's reader calls it.
func (o *Ownership) onLogRecord(c claimlog.Change) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if c.Raised {
		o.minToken = max(o.minToken, ownership.Token(c.Base))
		o.reconcileNow.Notify()
	}
	switch scope := c.HintScope(); {
	case scope == rebalanceScope:
		o.session.announced = c.Hint
		o.followRebalanceHint()
	case scope == requestScope:
		o.callbacks.requested.Notify()
	case scope == sinkctl.RequestScope && o.callbacks.sinkRequested != nil:
		o.callbacks.sinkRequested(sinkctl.PartitionOf(c.HintKey()))
	case scope == restartScope && c.NewHint && o.probation != nil && !strings.HasSuffix(c.Key, o.owner.String()):
		o.probation.Notice()
	}
	if c.Kind == claimlog.KindRevoke {
		o.onRevocation(c.Record)
		o.wakeSlotWatchers(c.Resource)
	}
	if c.Kind != claimlog.KindStatus {
		return
	}
	switch g := o.grantFor(c.Resource); {
	case g == nil:
	case c.Token < g.token && g.wasHeld():
		o.statusQueue.put(g.status(true), nil) // Compaction would keep the delayed record instead of ours.
	case c.Token > g.token && c.Held:
		// Another process holds a higher token, so the group's exclusivity was violated.
		g.superseded = fmt.Errorf("%w: the claims log shows %s as the holder with token %d", ownership.ErrRefused, c.Owner, c.Token)
		o.reconcileNow.Notify()
	}
	o.wakeSlotWatchers(c.Resource)
}
