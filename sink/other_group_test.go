package sink_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

func (w *world) inGroup(name string) func(*sink.Config) {
	cfg := w.cfg.Kafka
	cfg.Group = name
	if err := kafka.CreateClaimsTopic(w.ctx(), cfg, w.cfg.Client...); err != nil {
		w.t.Fatal(err)
	}
	return func(cfg *sink.Config) { cfg.Kafka.Group = name }
}

func (w *world) copyOffsets(group string, offsets ...int64) {
	var copied kadm.Offsets
	for partition, offset := range offsets {
		copied.AddOffset(topic, int32(partition), offset, -1)
	}
	must(w.admin.CommitOffsets(w.ctx(), group, copied))
}

// afterARename runs a test whose sink has stored six payments of each partition, and now has the group "renamed".
func afterARename(t *testing.T, test func(*world)) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.pay(6)
		w.consumeAll("old").wantSaid(otherGroupText, false)
		w.inGroup("renamed")(&w.cfg)
		test(w)
	})
}

// wantUndecided waits for the block of the first partition, and looks that nothing is written.
func (o operator) wantUndecided() *sinkctl.Status {
	o.w.t.Helper()
	time.Sleep(time.Minute)
	status := o.awaitStatus(sinkctl.Blocked)
	if status.Change == nil || status.Change.Kind != sinkctl.OtherGroup {
		o.w.t.Fatalf("the change is %+v, want another group's position", status.Change)
	}
	o.w.settled()
	return status
}

// decideGroup takes "" for a second sink.
func (o operator) decideGroup(former string) {
	o.w.t.Helper()
	accept := o.request(sinkctl.Accept, o.wantUndecided(), 0)
	accept.Former = former
	o.wantOutcome(o.put(accept), sinkctl.Applied)
}

func TestRenamedGroupBlocksUntilItContinues(t *testing.T) {
	afterARename(t, func(w *world) {
		w.start("a", acceptEveryChange)
		w.start("b", acceptEveryChange)
		w.operator().decideGroup("ledger")
		w.pay(3)
		w.settled()
	})
}

func TestTableLayoutsShareTheirPositionsWithARenamedGroup(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		w.pay(3)
		w.consumeAll("b", w.inGroup("renamed")).wantSaid(otherGroupText, false)
	})
}

func TestRefusedRequestDecidesNoGroup(t *testing.T) {
	testutil.SkipIfShort(t)
	afterARename(t, func(w *world) {
		first := w.start("first")
		o := w.operator()
		o.wantOutcome(o.put(o.request(sinkctl.Seek, o.wantUndecided(), 6)), sinkctl.Moved)
		unknown := o.request(sinkctl.Accept, o.wantUndecided(), 6)
		unknown.Former = "unknown"
		o.wantOutcome(o.put(unknown), sinkctl.Moved)
		first.end()
		w.start("second")
		o.decideGroup("ledger")
		w.pay(3)
		w.settled()
	})
}

func TestRenamedGroupWithCopiedOffsets(t *testing.T) {
	afterARename(t, func(w *world) {
		w.copyOffsets("renamed", 6, 6)
		w.pay(3)
		w.start("a")
		w.consumeAll("b").wantSaid(otherGroupText, false)
	})
}

func TestWrongCopyOfOffsetsBlocks(t *testing.T) {
	for name, offsets := range map[string][]int64{"incomplete": {6}, "outdated": {6, 4}} {
		t.Run(name, func(t *testing.T) {
			afterARename(t, func(w *world) {
				w.copyOffsets("renamed", offsets...)
				w.start("a")
				w.operator().decideGroup("ledger")
				w.pay(3)
				w.settled()
			})
		})
	}
}

func TestFailedLookUpOfGroupsIsRetried(t *testing.T) {
	testutil.SkipIfShort(t)
	afterARename(t, func(w *world) {
		isScan := func(r cqlfake.Request) bool { return strings.Contains(r.Statements[0].Text, "DISTINCT") }
		outage := w.cql.Inject(cqlfake.Fault{Table: cqlname.JournalTable, Times: -1, Answer: cqlfake.Unavailable, If: isScan})
		x := w.start("a")
		time.Sleep(time.Minute)
		x.wantSaid("looking for the positions of other groups", true)
		w.settled()
		outage.Remove()
		w.operator().wantUndecided()
	})
}

func TestFirstStartLooksForGroupsOnce(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		must(w.admin.UpdatePartitions(w.ctx(), 12, topic))
		isScan := func(r cqlfake.Request) bool {
			return strings.HasPrefix(r.Statements[0].Text, "SELECT DISTINCT journal FROM")
		}
		scans := w.cql.Inject(cqlfake.Fault{Table: cqlname.JournalTable, Times: -1, Delay: time.Second, If: isScan})
		w.pay(3)
		first := w.consumeAll("first")
		w.pay(3)
		w.consumeAll("restarted")
		if scans.Hits() != 1 || len(first.trouble) > 0 {
			t.Errorf("%d scans, want 1; the reports are %v", scans.Hits(), first.trouble)
		}
	})
}

// The former group has also read a second topic, which the new group gets only after the decision.
func TestDecisionCoversLaterTopics(t *testing.T) {
	testutil.SkipIfShort(t)
	for former, want := range map[string]int{"ledger": 0, "": 1} {
		t.Run("former="+former, func(t *testing.T) {
			inWorld(t, false, func(w *world) {
				onlyJournal(&w.cfg)
				must(w.admin.CreateTopic(w.ctx(), 1, 1, nil, "refunds"))
				w.send(&kgo.Record{Topic: "refunds"})
				refunds := 0
				run := func(topics ...string) *worker {
					return w.run("a", countRefunds(&refunds), func(cfg *sink.Config) { cfg.Kafka.Topics = topics })
				}
				old := run(topic, "refunds")
				time.Sleep(time.Minute)
				old.end()

				w.inGroup("renamed")(&w.cfg)
				first := run(topic)
				w.operator().decideGroup(former)
				first.end()
				w.send(&kgo.Record{Topic: "refunds"})
				second := run(topic, "refunds")
				time.Sleep(time.Minute)
				second.end()
				second.wantSaid(otherGroupText, false)
				if refunds != 2+want {
					t.Errorf("%d refunds were applied, want %d", refunds, 2+want)
				}
			})
		})
	}
}

func countRefunds(count *int) sink.Load {
	return func(context.Context, *sink.State) (sink.Apply, error) {
		return func(*kgo.Record) ([]cassandra.Statement, error) {
			*count++
			return nil, nil
		}, nil
	}
}

func TestRenamedGroupReadsAPartitionThatWasAddedMeanwhile(t *testing.T) {
	testutil.SkipIfShort(t)
	afterARename(t, func(w *world) {
		must(w.admin.UpdatePartitions(w.ctx(), 3, topic))
		added := &kgo.Record{Topic: topic, Partition: 2, Key: []byte("a0"), Value: []byte("5")}
		w.send(added)
		atEnd := func(cfg *sink.Config) {
			cfg.Client = append(cfg.Client, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))
		}
		x := w.start("a", atEnd)
		w.operator().decideGroup("ledger")
		time.Sleep(time.Minute)
		x.wantSaid("payments/2 has changed: "+string(sink.Repartitioned), true)
		w.settled()
		x.end()
		w.consumed([]*kgo.Record{added}, atEnd, acceptEveryChange)
	})
}

// stopWithAnUnappliedWrite stops a sink whose last write is committed, but whose balances are not in the table. It has stored three
// payments of each partition before.
func (w *world) stopWithAnUnappliedWrite(stop func()) {
	isApply := func(r cqlfake.Request) bool { // A dry run ends with a statement for the journal's table.
		last := r.Statements[len(r.Statements)-1]
		return last.Table == "ledger" && !strings.HasPrefix(last.Text, "SELECT")
	}
	outage := w.cql.Inject(cqlfake.Fault{Table: "ledger", Times: -1, Answer: cqlfake.Unavailable, If: isApply})
	w.owe(w.deposit(3, 10)...)
	w.until("the write is committed", func() bool { return strings.Contains(w.checkpoint(0), "offset 6 ") })
	stop()
	time.Sleep(time.Minute)
	outage.Remove()
}

func TestRenamedGroupWaitsForAnUnappliedWrite(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.pay(3)
		old := w.start("old")
		w.settled()
		w.stopWithAnUnappliedWrite(old.stop)

		w.inGroup("renamed")(&w.cfg)
		w.owe(w.deposit(3, 100)...)
		x := w.start("renamed")
		o := w.operator()
		accept := o.request(sinkctl.Accept, o.awaitStatus(sinkctl.Blocked), 0)
		accept.Former = "ledger"
		o.put(accept)
		time.Sleep(time.Minute)
		x.wantSaid("not fully applied", true)
		time.Sleep(15 * time.Minute)
		o.wantOutcome(accept, sinkctl.Applied)
		w.settled()
	})
}

func TestReturnedGroupWaitsForAnUnappliedWrite(t *testing.T) {
	testutil.SkipIfShort(t)
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.pay(3)
		w.consumeAll("old")
		if err := sinkctl.PutRenamed(w.ctx(), w.operator().log); err != nil {
			w.t.Fatal(err)
		}
		w.inGroup("renamed")(&w.cfg)
		renamed := w.start("renamed")
		w.operator().decideGroup("ledger")
		time.Sleep(time.Minute)
		w.stopWithAnUnappliedWrite(renamed.stop)

		w.cfg.Kafka.Group = "ledger"
		w.owe(w.deposit(3, 100)...)
		x := w.start("returned")
		o := w.operator()
		accept := o.put(o.request(sinkctl.Accept, o.awaitStatus(sinkctl.Blocked), 0))
		time.Sleep(time.Minute)
		x.wantSaid("not fully applied", true)
		time.Sleep(15 * time.Minute)
		o.wantOutcome(accept, sinkctl.Applied)
		w.settled()
	})
}

func TestOtherTopicWithTheSameNameBlocksNoGroup(t *testing.T) {
	afterARename(t, func(w *world) {
		must(w.admin.DeleteTopic(w.ctx(), topic))
		must(w.admin.CreateTopic(w.ctx(), 2, 1, nil, topic))
		w.pay(3)
		w.consumeAll("a").wantSaid(otherGroupText, false)
	})
}

// The table still has the sealed position, which is older than that of the former group's journal.
func TestRenameAfterAMigrationBlocks(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(3)
		w.consumeAll("table")
		addJournal(&w.cfg)
		x := w.start("journal")
		w.until("both partitions have moved", func() bool { return w.checkpoint(0) != "" && w.checkpoint(1) != "" })
		w.pay(3)
		w.settled()
		x.end()
		w.inGroup("renamed")(&w.cfg)
		w.start("renamed")
		w.operator().decideGroup("ledger")
		w.pay(3)
		w.settled()
	})
}

func TestBackupFromBeforeARename(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.consumed(w.deposit(6, 1))
		restore := w.backUp()
		w.copyOffsets("renamed", 6, 0)
		w.inGroup("renamed")(&w.cfg)
		w.consumed(w.deposit(3, 10))
		restore()
		x := w.start("b")
		o := w.operator()
		blocked := o.wantMissing(9)
		x.wantSaid(`has offset 6 for group "ledger"`, true)
		o.wantOutcome(o.put(o.request(sinkctl.Seek, blocked, 6)), sinkctl.Applied)
		w.settled()
	})
}
