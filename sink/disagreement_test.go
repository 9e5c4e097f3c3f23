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
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/cqlbackup"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
)

// The parts of the messages.
const (
	behindText     = "after a sink had committed"
	recurringText  = "keeps recurring"
	otherGroupText = "another group has one"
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
	testutil.SkipIfShort(t)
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
	testutil.SkipIfShort(t)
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
