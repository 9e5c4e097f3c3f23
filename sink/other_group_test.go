package sink_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/internal/sinkctl"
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
