package sink_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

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
	testutil.SkipIfShort(t)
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
		"later commit without a mark": {func(w *world, o operator) {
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
