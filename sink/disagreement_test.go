package sink_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/internal/testutil/cqlbackup"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// The parts of the messages.
const (
	behindText     = "after a sink had committed"
	recurringText  = "keeps recurring"
	otherGroupText = "renamed the Group"
	anyText        = "Database and group disagree"
)

// twoAudits is the longest time until a sink notices a restore without a write.
const twoAudits = 30 * time.Second

var sinkTables = []string{"app.ledger", "app.tenure_offset", "app.tenure_journal"}

// backUp copies the sink's tables. restore takes no virtual time, so a sink without records sees it as one step.
func (w *world) backUp() (restore func()) { return cqlbackup.Take(w.t, w.db, sinkTables...) }

func (w *world) emptyDatabase() { cqlbackup.Truncate(w.t, w.db, sinkTables...) }

func (x *worker) hasSaid(text string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return strings.Contains(fmt.Sprint(x.trouble), text)
}

func (x *worker) wantSaid(text string, want bool) {
	x.w.t.Helper()
	if x.hasSaid(text) != want {
		x.w.t.Errorf("%s has reported %q: %t, want %t", x.name, text, !want, want)
	}
}

// consumeAll runs a process until it has stored all payments.
func (w *world) consumeAll(name string, change ...func(*sink.Config)) *worker {
	w.t.Helper()
	x := w.start(name, change...)
	w.settled()
	x.end()
	return x
}

// wantMissing waits for the block of the first partition.
func (o operator) wantMissing(next int64) *sinkctl.Status {
	o.w.t.Helper()
	time.Sleep(time.Minute)
	status := o.awaitStatus(sinkctl.Blocked)
	if status.Change == nil || status.Change.Kind != sinkctl.Missing || status.Change.Next != next {
		o.w.t.Fatalf("the change is %+v, want a missing position at %d", status.Change, next)
	}
	return status
}

func (w *world) deleteOffsets() {
	must(w.admin.DeleteOffsets(w.ctx(), "ledger", kadm.TopicsSet{topic: {0: {}, 1: {}}}))
}

// forgetStatus replaces the last status with one that has no position.
func (o operator) forgetStatus() {
	if err := sinkctl.Publish(o.w.ctx(), o.log, firstPartition, sinkctl.Status{State: sinkctl.Failing}); err != nil {
		o.w.t.Fatal(err)
	}
}

// refuseCommits makes the offsets stay as they would in a crash.
func (w *world) refuseCommits() (allow func()) {
	allowed, allow := context.WithCancel(w.ctx())
	w.kafka.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.kafka.KeepControl()
		if allowed.Err() != nil || !bytes.Contains(r.AppendTo(nil), []byte(`"sink"`)) { // The session commits too.
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		for _, t := range r.(*kmsg.OffsetCommitRequest).Topics {
			refused := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				refused.Partitions = append(refused.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.OffsetMetadataTooLarge.Code})
			}
			resp.Topics = append(resp.Topics, refused)
		}
		return resp, nil, true
	})
	return allow
}

func TestMissingPositionBlocksUntilASeek(t *testing.T) {
	layouts(t, func(w *world) {
		w.owe(w.deposit(6, 1)...)
		w.consumeAll("a")
		w.emptyDatabase()
		x := w.start("b", acceptEveryChange)
		o := w.operator()
		o.wantMissing(6)
		x.wantSaid("accepting offset 6 repeats none before it, but loses those that the database lacks", true)
		x.end()
		w.start("c")
		o.wantOutcome(o.put(o.request(sinkctl.Seek, o.wantMissing(6), 0)), sinkctl.Applied)
		w.settled()
	})
}

func TestMissingPositionIsAccepted(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		w.emptyDatabase()
		clear(w.sent)
		w.owe(w.deposit(3, 10)...)
		x := w.start("b")
		o := w.operator()
		o.wantOutcome(o.put(o.request(sinkctl.Seek, o.wantMissing(6), 100)), sinkctl.OutOfRange)
		x.end()
		w.start("c") // It reads the block that was stored with the refusal.
		o.wantOutcome(o.put(o.request(sinkctl.Accept, o.wantMissing(6), 6)), sinkctl.Applied)
		w.settled()
	})
}

func TestEvidenceOfAMissingPosition(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct {
		change func(w *world, o operator)
		want   int64 // the offset of the block
	}{
		"only the mark":   {func(w *world, o operator) { o.forgetStatus() }, 6},
		"only the status": {func(w *world, o operator) { w.deleteOffsets() }, 6},
		"status before an outage": {func(w *world, o operator) {
			w.deleteOffsets()
			for _, name := range []string{"x", "y"} {
				x := w.start(name)
				outage := w.cql.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.Unavailable, If: cqlfake.Request.Conditional})
				time.Sleep(time.Minute)
				x.end()
				outage.Remove()
			}
			if status := sinkctl.StatusOf(o.log, firstPartition); status.Position != nil {
				w.t.Fatalf("the outage has left the position %+v", status.Position)
			}
		}, 6},
		"later commit of an earlier release": {func(w *world, o operator) {
			w.commitGroupOffset(8, -1, "tenure/1 cluster=kfake topic="+o.awaitStatus(sinkctl.Stopped).Position.TopicID)
		}, 8},
		"reset to an offset": {func(w *world, o operator) { w.commitGroupOffset(2, -1, "") }, 2},
		"reset to the start": {func(w *world, o operator) { w.commitGroupOffset(0, -1, "") }, none},
		"another consumer": {func(w *world, o operator) {
			o.forgetStatus()
			w.commitGroupOffset(6, -1, "")
		}, none},
		"reset that keeps the metadata": {func(w *world, o operator) {
			o.forgetStatus()
			w.commitGroupOffset(2, -1, must(w.admin.FetchOffsets(w.ctx(), "ledger"))[topic][0].Metadata)
		}, none},
		"Worker": {func(w *world, o operator) {
			handle := func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
			cfg := kafka.WorkerConfig{Config: w.cfg.Kafka, Handle: handle}
			cfg.Owner = "worker"
			worker := must(kafka.NewWorker(w.ctx(), cfg, w.cfg.Client...))
			time.Sleep(time.Minute)
			_ = worker.Close(w.ctx())
		}, none},
		"recreated topic": {func(w *world, o operator) {
			must(w.admin.DeleteTopic(w.ctx(), topic))
			must(w.admin.CreateTopic(w.ctx(), 2, 1, nil, topic))
			w.deposit(3, 1)
		}, none},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, false, func(w *world) {
				w.consumed(w.deposit(6, 1))
				w.deposit(3, 1)
				w.emptyDatabase()
				o := w.operator()
				c.change(w, o)
				x := w.start("b")
				if c.want != none {
					o.wantMissing(c.want)
					return
				}
				time.Sleep(time.Minute)
				o.awaitStatus(sinkctl.Running)
				x.wantSaid(anyText, false)
			})
		})
	}
}

// An upgraded sink marks the offset of an idle partition too.
func TestUnmarkedOffsetGetsItsMark(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.consumed(w.deposit(6, 1))
		o := w.operator()
		w.commitGroupOffset(6, -1, "tenure/1 cluster=kfake topic="+o.awaitStatus(sinkctl.Stopped).Position.TopicID)
		w.consumeAll("b")
		o.forgetStatus()
		w.emptyDatabase()
		w.start("c")
		o.wantMissing(6)
	})
}

func TestSeekAfterLostOffsetTableRepeatsNothing(t *testing.T) {
	inWorld(t, true, func(w *world) {
		w.consumed(w.deposit(6, 1))
		w.exec("TRUNCATE app.tenure_offset")
		w.owe(w.deposit(3, 10)...)
		w.start("b")
		o := w.operator()
		o.wantOutcome(o.put(o.request(sinkctl.Seek, o.wantMissing(6), 0)), sinkctl.Applied)
		w.settled()
	})
}

func TestMissingPositionIsNotStored(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.consumed(w.deposit(6, 1))
		restore := w.backUp()
		w.emptyDatabase()
		w.start("b")
		w.operator().wantMissing(6)
		if stored := w.checkpoint(0); stored != "" {
			w.t.Errorf("the block has stored %q, which would hide a snapshot's position", stored)
		}
		restore()
		w.owe(w.deposit(3, 10)...)
		w.settled()
	})
}

func TestRestoreUnderAStoppedSink(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		w.consumeAll("a")
		restore := w.backUp()
		w.pay(4)
		w.consumeAll("a")
		for range sinkctl.RecurringCount { // Further attempts with one backup are still one restore.
			restore()
			x := w.consumeAll("b")
			x.wantSaid("the database had offset 3 of payments/0 after a sink had committed offset 7", true)
			x.wantSaid(recurringText, false)
		}
		w.consumeAll("c").wantSaid(anyText, false)
	})
}

func TestRestoreUnderAnIdleSink(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		x := w.start("a")
		w.settled()
		restore := w.backUp()
		w.pay(4)
		w.settled()
		restore()
		time.Sleep(twoAudits)
		if w.offset(0) != 7 || w.offset(1) != 7 {
			w.t.Errorf("the offsets are %d and %d, want 7", w.offset(0), w.offset(1))
		}
		w.settled()
		x.wantSaid("the database had offset 3 of payments/1 after a sink had committed offset 7", true)
		w.emptyDatabase()
		w.operator().wantMissing(7)
	})
}

func TestSupersededPartitionReloadsTheOthers(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		began := time.Now()
		w.start("a")
		w.settled()
		restore := w.backUp()
		w.pay(4)
		w.settled()
		time.Sleep(time.Until(began.Add(4*twoAudits + time.Second))) // An audit has just ended.
		restore()
		w.owe(w.deposit(1, 10)...)
		time.Sleep(5 * time.Second)
		if offset := w.offset(1); offset != 7 {
			w.t.Errorf("the idle partition is at offset %d, want 7", offset)
		}
		w.settled()
	})
}

// The last position in memory shows the restore, although no commit has reached the group.
func TestRestoreBeforeTheCommit(t *testing.T) {
	inWorld(t, false, func(w *world) {
		x := w.start("a")
		time.Sleep(time.Minute)
		restore := w.backUp()
		w.refuseCommits()
		w.pay(4)
		w.settled()
		restore()
		w.settled()
		x.wantSaid(behindText, true)
	})
}

func TestBackwardSeekIsNoDisagreement(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		restore := w.backUp()
		o := w.operator()
		seek := o.put(o.request(sinkctl.Seek, o.awaitStatus(sinkctl.Stopped), 2))
		if err := sinkctl.PutPause(w.ctx(), o.log, firstPartition, sinkctl.Pause{Paused: true}); err != nil {
			w.t.Fatal(err)
		}
		b := w.start("b") // The pause keeps the group's offset at 6.
		o.wantOutcome(seek, sinkctl.Applied)
		b.end()
		b.wantSaid(anyText, false)
		if err := sinkctl.PutPause(w.ctx(), o.log, firstPartition, sinkctl.Pause{}); err != nil {
			w.t.Fatal(err)
		}
		w.oweAgain(2)
		w.owe(w.deposit(3, 10)...)
		w.consumeAll("c").wantSaid(anyText, false)

		restore() // The backup is older than the seek.
		d := w.start("d")
		time.Sleep(time.Minute)
		d.wantSaid(behindText, true)
	})
}

func TestMovedOffsetIsNoDisagreement(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.consumed(w.deposit(6, 1))
		w.moveOffset(2)
		w.oweAgain(2)
		w.consumeAll("b").wantSaid(anyText, false)
	})
}

func TestCrashesAndDeploysAreNoDisagreement(t *testing.T) {
	layouts(t, func(w *world) {
		all := []*worker{w.start("p0")}
		for round := range 6 {
			all = append(all, w.start(fmt.Sprint("p", round+1)))
			allow := func() {}
			if round%2 == 0 {
				allow = w.refuseCommits()
			}
			for range 8 {
				w.pay(1)
				time.Sleep(7 * time.Second)
			}
			if round%3 == 0 {
				w.putOut(all[round].name)
				time.Sleep(time.Minute)
			}
			all[round].end()
			allow()
		}
		w.settled()
		for _, x := range all {
			x.wantSaid(anyText, false)
		}
	})
}

// inStaging returns the setting for another keyspace with the same tables.
func (w *world) inStaging() func(*sink.Config) {
	w.exec("CREATE KEYSPACE staging WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}")
	w.exec("CREATE TABLE staging.ledger (place text, entry text, amount int, PRIMARY KEY (place, entry))")
	for _, text := range []string{cassandra.AddColumns("staging", "ledger"), sink.AddColumns("staging", "ledger"), sink.CreateOffsetTable("staging"), cassandra.CreateJournalTable("staging")} {
		w.exec(text)
	}
	return func(cfg *sink.Config) {
		if cfg.Journal.Keyspace != "" {
			cfg.Journal.Keyspace = "staging"
		} else {
			cfg.Table.Keyspace = "staging"
		}
	}
}

func (w *world) loadStaging(context.Context, *sink.State) (sink.Apply, error) {
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		return []cassandra.Statement{cassandra.CQL("INSERT INTO staging.ledger (place, entry, amount) VALUES (?, ?, ?)", w.place(r), entryOf(r), amountOf(r))}, nil
	}, nil
}

func (o operator) recurring() (count int) {
	for _, name := range []string{firstPartition, topic + "/1"} {
		if sinkctl.DisagreementOf(o.log, name).IsRecurring() {
			count++
		}
	}
	return count
}

func TestTwoDatabasesShareAGroup(t *testing.T) {
	layouts(t, func(w *world) {
		production := w.start("production")
		time.Sleep(time.Minute)
		staging := w.run("staging", w.loadStaging, w.inStaging())
		time.Sleep(time.Minute)
		w.pay(5)
		time.Sleep(40 * time.Second) // Two audits have found it, but the owner may only just have noticed a restore.
		production.wantSaid(anyText, false)
		time.Sleep(twoAudits)
		production.wantSaid(recurringText, true)
		staging.wantSaid(recurringText, true)

		o := w.operator()
		logEnd := func() int64 { return must(w.admin.ListEndOffsets(w.ctx(), "ledger-claims"))["ledger-claims"][0].Offset }
		time.Sleep(3 * time.Minute) // The processes have removed their probation hints.
		before := logEnd()
		time.Sleep(2 * sinkctl.RecurringFor)
		if o.recurring() != 2 || logEnd()-before > 8 {
			w.t.Errorf("%d partitions show it, with %d more records in the claims log; want 2 and at most 8", o.recurring(), logEnd()-before)
		}
		staging.end()
		w.settled()
		time.Sleep(sinkctl.RecurringFor)
		if o.recurring() != 0 {
			w.t.Error("the status still shows it")
		}
	})
}

func TestTwoDatabasesTakeTurns(t *testing.T) {
	inWorld(t, false, func(w *world) {
		inStaging := w.inStaging()
		var last *worker
		for turn := range 2 + sinkctl.RecurringCount {
			if turn >= 2 {
				last.wantSaid(recurringText, false)
			}
			if turn%2 == 0 {
				last = w.start("production")
			} else {
				last = w.run("staging", w.loadStaging, inStaging)
			}
			time.Sleep(10 * time.Second)
			if turn > 0 {
				w.pay(2)
			}
			time.Sleep(10 * time.Second)
			last.end()
		}
		last.wantSaid(recurringText, true)
		w.settled()
	})
}

// A paused owner has not looked at the database yet, and a slow one has not caught up.
func TestRestoreOfAnotherMembersPartitionDoesNotRecur(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.pay(3)
		a, b := w.start("a"), w.start("b")
		w.settled()
		restore := w.backUp()
		w.pay(4)
		w.settled()
		o := w.operator()
		if err := sinkctl.PutPause(w.ctx(), o.log, firstPartition, sinkctl.Pause{Paused: true}); err != nil {
			w.t.Fatal(err)
		}
		o.awaitStatus(sinkctl.Paused)
		restore()
		time.Sleep(5 * time.Minute)
		if err := sinkctl.PutPause(w.ctx(), o.log, firstPartition, sinkctl.Pause{}); err != nil {
			w.t.Fatal(err)
		}
		w.settled()
		a.wantSaid(recurringText, false)
		b.wantSaid(recurringText, false)
	})
}

func (w *world) inGroup(name string) func(*sink.Config) {
	cfg := w.cfg.Kafka
	cfg.Group = name
	if err := kafka.CreateClaimsTopic(w.ctx(), cfg, w.cfg.Client...); err != nil {
		w.t.Fatal(err)
	}
	return func(cfg *sink.Config) { cfg.Kafka.Group = name }
}

func TestRenamedGroup(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		renamed := w.inGroup("renamed")
		hasOwnPositions := w.cfg.Journal.Keyspace != ""
		if hasOwnPositions {
			w.oweAgain(0)
		}
		w.consumeAll("b", renamed).wantSaid(`payments/0 has started at offset 0, but the database has offset 6 for group "ledger"`, hasOwnPositions)
		w.consumeAll("c", renamed).wantSaid(otherGroupText, false)
	})
}

func TestRenamedGroupWithCopiedOffsets(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		must(w.admin.CommitOffsets(w.ctx(), "renamed", kadm.Offsets{topic: {0: {Topic: topic, At: 6, LeaderEpoch: -1}}}))
		w.owe(w.deposit(3, 10)...)
		w.consumeAll("b", w.inGroup("renamed")).wantSaid(otherGroupText, false)
	})
}

// A process of the former deployment sees only the sealed position of a partition that has moved to the journal.
func TestMoveToTheJournalIsNoDisagreement(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(3)
		old := w.start("old")
		w.settled()
		w.start("new", addJournal)
		time.Sleep(time.Minute)
		w.pay(3)
		w.settled()
		time.Sleep(3 * twoAudits)
		old.wantSaid(anyText, false)
	})
}

// A process of the former deployment cannot know where the position of an added topic is.
func TestAddedTopicIsNoDisagreement(t *testing.T) {
	inWorld(t, false, func(w *world) {
		must(w.admin.CreateTopic(w.ctx(), 1, 1, nil, "refunds"))
		w.send(&kgo.Record{Topic: "refunds"})
		old := w.start("old", func(cfg *sink.Config) {
			cfg.Partition = func(topic string, p int32) []any { return []any{fmt.Sprint(topic, p)} }
		})
		time.Sleep(time.Minute)
		ignore := func(context.Context, *sink.State) (sink.Apply, error) {
			return func(*kgo.Record) ([]cassandra.Statement, error) { return nil, nil }, nil
		}
		w.run("new", ignore, func(cfg *sink.Config) {
			cfg.Kafka.Topics = []string{topic, "refunds"}
			cfg.Partition = func(topic string, p int32) []any { return []any{fmt.Sprint(strings.TrimPrefix(topic, "refunds"), p)} }
		})
		time.Sleep(5 * time.Minute)
		old.wantSaid(anyText, false)
	})
}

func TestPositionThatOutlastsATruncationBlocks(t *testing.T) {
	layouts(t, func(w *world) {
		w.owe(w.deposit(6, 1)...)
		x := w.start("a")
		w.settled()
		w.exec("DELETE fence FROM app.ledger WHERE place = 'p0'")
		w.exec("DELETE fence FROM app.tenure_offset WHERE target = 'ledger' AND topic = 'payments' AND part = 0")
		w.exec("DELETE fence FROM app.tenure_journal WHERE journal = 'ledger/payments/0'")
		w.deposit(1, 10)
		w.operator().wantMissing(6)
		x.end()
		w.start("b")
		w.operator().wantMissing(6)
	})
}

func TestOlderFenceOrDeletedKeyDoesNotBlock(t *testing.T) {
	layouts(t, func(w *world) {
		w.consumed(w.deposit(6, 1))
		restore := w.backUp()
		x := w.start("a")
		time.Sleep(time.Minute)
		restore() // It has the same position, and the token of the first tenure.
		w.owe(w.deposit(3, 10)...)
		w.settled()
		w.exec("DELETE fence FROM app.ledger WHERE place = 'p0 a0'")
		w.owe(w.deposit(3, 10)...)
		w.settled()
		x.wantSaid(anyText, false)
	})
}

func TestBackupFromBeforeARename(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.consumed(w.deposit(6, 1))
		restore := w.backUp()
		must(w.admin.CommitOffsets(w.ctx(), "renamed", kadm.Offsets{topic: {0: {Topic: topic, At: 6, LeaderEpoch: -1}}}))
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

func TestReturnToAFormerGroup(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.consumed(w.deposit(6, 1))
		must(w.admin.CommitOffsets(w.ctx(), "renamed", kadm.Offsets{topic: {0: {Topic: topic, At: 6, LeaderEpoch: -1}}}))
		w.consumed(w.deposit(3, 10), w.inGroup("renamed"))
		w.commitGroupOffset(9, -1, "")
		w.oweAgain(6)
		w.consumeAll("b").wantSaid(`has started at offset 6, but the database has offset 9 for group "renamed"`, true)
	})
}
