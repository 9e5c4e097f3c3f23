package sinkrun

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/ownership"
)

// This file compares the database with the group, for every sink and layout. A sink commits an offset and publishes a status only
// after it has stored the position. So no crash or deploy leaves the database behind either of them.
//
//	The database has                  Likely cause                            Result
//	no position                       an older backup, or another database    the partition blocks
//	an earlier position               a restore, or another database          a warning; the sink continues at that position
//	only another group's position     a renamed Group, or another sink        the group blocks, as in other_groups.go
//
// An owner compares them in Load. The [audits] compare them while the partitions run.

// compareWithGroup reports or blocks what disagrees with the stored position, which is nil if there is none. In that case, lostOffset is
// the result of missingOffset.
func (t *target) compareWithGroup(ctx context.Context, stored *sinkpos.Position) (lostOffset int64, _ error) {
	if err := t.blockUnfenced(ctx, stored); err != nil {
		return 0, err
	}
	if stored == nil {
		if _, mirrored := t.control.Cluster(); mirrored && !t.loaded { // A mirror can rename the topic.
			t.Report(t.p.Tenure(), ownership.TroubleConfig, sinkctl.MoveWarning(t.name(), t.p.Start()))
		}
		return t.missingOffset(), nil
	}
	if t.mayHaveReturned(*stored) {
		if err := t.findGroupsAhead(ctx, *stored, time.Now().Add(-lookupReuse)); err != nil {
			return 0, err
		}
	}
	if !t.loaded {
		t.reportReset(*stored)
	}
	t.reportBehind(ctx, *stored)
	t.loop.Loaded(t.change.Summary(), stored.Summary()) // for the status, if the next steps fail
	return 0, nil
}

// blockUnfenced treats a sink's position as missing if it has lost its token. Cassandra's TRUNCATE keeps the writes that arrive while
// it runs, so the last position can outlast the rows before it. The block is stored at once, because the takeover has replaced the token.
func (t *target) blockUnfenced(ctx context.Context, stored *sinkpos.Position) error {
	t.unfenced = t.unfenced || t.store.WasUnfenced()
	if t.unfenced && stored != nil && t.missingOffset() > 0 {
		stored.Block.Kind = sinkpos.Missing
		if err := t.store.Save(ctx, *stored); err != nil {
			return err
		}
	}
	t.unfenced = false
	return nil
}

// missingOffset takes a partition without a valid position. It returns the offset that a sink had reached, or 0 if the partition is new
// to sinks. An operator's reset of the group replaces that offset.
func (t *target) missingOffset() (offset int64) {
	for _, committed := range t.commits() {
		if committed.TopicID == sinkpos.FormatID(t.p.TopicID()) {
			offset = max(offset, committed.Next)
		}
	}
	switch {
	case offset == 0:
		return 0
	case t.control.StartIsForeign():
		return t.p.Start()
	}
	return max(offset, t.p.Start()) // The commit has no mark.
}

// commits returns the positions that a sink is known to have stored. Each can be the zero value.
func (t *target) commits() []sinkctl.Position {
	return []sinkctl.Position{t.control.StartMark(), t.loop.LastPosition()}
}

// reportBehind must precede Loop.Loaded, which replaces the last position.
func (t *target) reportBehind(ctx context.Context, stored sinkpos.Position) {
	found := sinkctl.Disagreement{Stored: stored.Next}
	for _, committed := range t.commits() {
		if isBehind(t.control, t.name(), stored, committed) {
			found.Committed = max(found.Committed, committed.Next)
		}
	}
	if found.Committed == 0 || t.reportedBehind {
		return
	}
	t.reportedBehind = true
	last := cmp.Or(sinkctl.DisagreementOf(t.control, t.name()), &sinkctl.Disagreement{})
	found.Count = last.Count
	if last.Count == 0 || last.Stored != found.Stored && last.Committed != found.Committed { // Otherwise it is the same restore.
		found.Count++
	}
	t.reportDisagreement(ctx, t.name(), found)
}

// isBehind reports whether a stored position lacks records that a sink has committed. A commit from before the last decision on an
// operator's request proves nothing, because that may have been a backward seek.
func isBehind(log sinkctl.Log, partition string, stored sinkpos.Position, committed sinkctl.Position) bool {
	if stored.TopicID != committed.TopicID || stored.Next >= committed.Next || stored.Moved() {
		return false
	}
	return !requestTime(log, partition, committed.Request).Before(requestTime(log, partition, stored.Decision.Request))
}

// requestTime returns the zero time if there is no such request.
func requestTime(log sinkctl.Log, partition, id string) time.Time {
	return cmp.Or(sinkctl.Find(log, partition, id), &sinkctl.Request{}).Time
}

// reportDisagreement tells the hooks and the status. The partition can be another member's.
func (t *target) reportDisagreement(ctx context.Context, partition string, found sinkctl.Disagreement) {
	found.By = t.p.Tenure().Owner().Name
	e := ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: partition, Owner: t.p.Tenure().Owner(), Attempt: 1, Err: errors.New(found.Describe(partition))}
	hookutil.Report(t.Kafka.Hooks, e)
	ctx, cancel := context.WithTimeout(ctx, t.loop.StepTimeout())
	defer cancel()
	found.Time = time.Now().UTC().Truncate(time.Second)
	// No record depends on it, and one that recurs is written again.
	_ = t.loop.AwaitBrokers(func() error { return sinkctl.PutDisagreement(ctx, t.control, partition, found) })
}
