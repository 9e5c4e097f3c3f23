//go:build linux

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestRelayPublishesEachRowOnce(t *testing.T) {
	t.Run("queue", func(t *testing.T) {
		testRelay(t, 0)
	})
	t.Run("slots", func(t *testing.T) {
		testutil.FullOnly(t)
		testRelay(t, 4)
	})
}

// Each fault returns only when it has evidence that it took effect.
func testRelay(t *testing.T, slots int) {
	faults := []func(*fleet){
		(*fleet).loseResponses,
		(*fleet).compactCheckpoints,
		(*fleet).killAfterCommit,
		(*fleet).moveCheckpoints,
		(*fleet).freezeBeforeCommit,
		(*fleet).killDuringCheckpoint,
	}
	if testutil.Long(t) {
		faults = append(faults, (*fleet).killBeforeBarrierCommits, (*fleet).killBroker)
	}
	faults = slices.Repeat(faults, testutil.Sized(1, 2))
	rows := testutil.Sized(6_000, 100_000)

	db, url := newDatabase(t)
	f := newFleet(t, url, slots)
	oldest := begin(t, db, "oldest", "1") // It has the lowest id, and commits last.
	load := startLoad(t, db)
	began := time.Now()
	for i, fault := range faults {
		f.replenish()
		f.awaitOutput()
		load.quota.Store(int64(rows * (i + 1) / len(faults)))
		fault(f)
		f.awaitOutput()
		f.until("the rows are written", func() bool { return load.rows.Load() >= load.quota.Load() })
		t.Logf("fault %d ended after %.0f s, at %d records", i, time.Since(began).Seconds(), f.output.records.Load())
	}
	load.stop()
	testutil.Must(t, oldest.Commit())
	f.until("the outbox is empty", func() bool { return count(t, db, "outbox") == 0 })
	for _, r := range f.relays {
		r.Leave()
	}
	f.readToEnd()
	f.output.compare(t, db)
	committed := load.rows.Load() + 1
	if f.output.records.Load() != committed || load.overtaken.Load() == 0 {
		t.Error("want a record for each row, and commits out of order")
	}
	testutil.Figure(t, "%d records for %d rows through %d faults; %d transactions committed out of order",
		f.output.records.Load(), committed, len(faults), load.overtaken.Load())
}

func (f *fleet) loseResponses() {
	f.strike(faultproxy.Rule{Ops: "Produce", Table: f.spec.Topic, Reply: faultproxy.Cut})
	f.strike(faultproxy.Rule{Ops: "Produce", Table: f.checkpoints(), Reply: faultproxy.Cut})
	f.strike(faultproxy.Rule{Ops: "TxnOffsetCommit", Reply: faultproxy.Cut})
	f.strike(faultproxy.Rule{Ops: "EndTxn", Reply: faultproxy.Drop})
}

// killAfterCommit kills a leader that has published a batch, and not deleted its rows.
func (f *fleet) killAfterCommit() {
	f.strike(faultproxy.Rule{Ops: "EndTxn", Reply: faultproxy.Drop})
	f.replaceLeader((*relay).Kill)
}

// freezeBeforeCommit leaves a transaction open. Its commit arrives, and its process resumes, after the successor's writes.
func (f *fleet) freezeBeforeCommit() {
	commit := f.strike(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late})
	frozen, token := f.replaceLeader((*relay).Freeze)
	f.awaitOutput()
	commit.Release()
	frozen.Thaw()
	f.until("the late commit has arrived", func() bool { return wake.IsClosed(commit.Done()) })
	if seen := commit.Seen(); seen.Response == nil || seen.Response.Applied {
		f.t.Errorf("the late commit was not refused: %+v", seen)
	}
	f.awaitLine(frozen, fmt.Sprint(ownership.Lost, " ", token))
}

// killDuringCheckpoint makes an orderly handover, and kills the successor while it reads the checkpoints.
func (f *fleet) killDuringCheckpoint() {
	f.killSuccessorAt(faultproxy.Rule{Ops: "Fetch", Table: f.checkpoints(), Reply: faultproxy.Drop, Times: -1})
}

// killBeforeBarrierCommits kills the successor with its barrier in an open transaction.
func (f *fleet) killBeforeBarrierCommits() {
	f.killSuccessorAt(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Withhold, Times: -1})
}

func (f *fleet) killSuccessorAt(rule faultproxy.Rule) {
	_, token := f.leader()
	rule.If = func(faultproxy.Request) bool {
		_, now := f.leader()
		return now > token || rule.Ops == "Fetch" // Only a successor fetches.
	}
	fault := f.network.Add(rule)
	f.replaceLeader((*relay).Leave)
	f.awaitHit(fault)
	f.replaceLeader(func(successor *relay) {
		successor.Kill()
		fault.Remove()
	})
}

func (f *fleet) checkpointsLeader() (leader int32) {
	f.until("the checkpoints have a leader", func() bool {
		topics, _ := f.admin.ListTopics(f.t.Context(), f.checkpoints())
		partition, found := topics[f.checkpoints()].Partitions[0]
		leader = partition.Leader
		return found && leader >= 0
	})
	return leader
}

func (f *fleet) moveCheckpoints() {
	from := f.checkpointsLeader()
	var plan kadm.AlterPartitionAssignmentsReq
	plan.Assign(f.checkpoints(), 0, []int32{(from + 1) % 3, (from + 2) % 3, from})
	results, err := f.admin.AlterPartitionAssignments(f.t.Context(), plan)
	testutil.Must(f.t, errors.Join(err, results.Error()))
	f.until("another broker leads", func() bool {
		_, _ = f.admin.ElectLeaders(f.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{f.checkpoints(): {0: {}}})
		return f.checkpointsLeader() != from
	})
}

// killBroker kills the leader of the checkpoints topic, just before a successor needs it.
func (f *fleet) killBroker() {
	from := f.checkpointsLeader()
	testutil.Must(f.t, f.brokers.Node(int(from)).Kill())
	f.replaceLeader((*relay).Leave)
	f.until("another broker leads", func() bool { return f.checkpointsLeader() != from })
	f.awaitOutput()
	testutil.Must(f.t, f.brokers.Heal(f.t.Context()))
}

// compactCheckpoints makes the compaction continuous, and waits until it has removed the oldest checkpoint.
func (f *fleet) compactCheckpoints() {
	oldest := f.oldestCheckpoint()
	settings := []kadm.AlterConfig{
		{Name: "segment.ms", Value: new("500")},
		{Name: "delete.retention.ms", Value: new("500")},
		{Name: "min.cleanable.dirty.ratio", Value: new("0")},
	}
	_, err := f.admin.AlterTopicConfigs(f.t.Context(), settings, f.checkpoints())
	testutil.Must(f.t, err)
	f.until("the topic is compacted", func() bool { return f.oldestCheckpoint() > oldest })
}

func (f *fleet) oldestCheckpoint() (offset int64) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(f.spec.Brokers...), kgo.ConsumeTopics(f.checkpoints()))
	testutil.Must(f.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	for {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if r.Value != nil {
				return r.Offset
			}
		}
		testutil.Must(f.t, ctx.Err())
	}
}

func TestCommandPublishes(t *testing.T) {
	testutil.FullOnly(t)
	program := child.WorkTree.Build(t, "integration", "github.com/tenure-go/tenure/examples/sql/relay")
	db, url := newDatabase(t)
	f := newFleet(t, url, 0)
	command := exec.CommandContext(t.Context(), program, "-postgres", url, "-kafka", f.spec.Brokers[0], "-topic", f.spec.Topic)
	command.Stderr = os.Stderr
	testutil.Must(t, command.Start())
	testutil.Must(t, begin(t, db, "a", "1", "2").Commit())
	f.until("both rows are published", func() bool { return f.output.records.Load() == 2 })
	testutil.Must(t, command.Process.Signal(os.Interrupt))
	testutil.Must(t, command.Wait())
}
