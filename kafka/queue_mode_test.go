package kafka

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

func oneSlot(c *Config, _ *slotgroup.Role) { c.Slots = 1 }

func (w *world) createOneSlot() {
	w.T.Helper()
	cfg := w.cfg
	cfg.Slots = 1
	if err := CreateSlotsTopic(w.Ctx(), cfg, w.Opts(w.Dial)...); err != nil {
		w.T.Fatal(err)
	}
}

func TestQueueWaitsForMembersWithSlots(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.createOneSlot()
		old := w.start("old", oneSlot)
		first := old.acquire("leader")
		observer := w.queueObserver()
		fresh := w.start("new")
		next := fresh.wait("leader")
		next.stillWaits(2 * old.timing.TTL)
		if states := old.Entered(first); len(states) != 1 || fresh.Heard("the queue mode starts when they have stopped") == 0 {
			t.Errorf("the running leader entered %v, and the new process must report why it waits", states)
		}
		if _, err := fresh.TryAcquire(w.Ctx(), "other"); err == nil || !strings.Contains(err.Error(), "Slots or Topics") {
			t.Errorf("TryAcquire beside members with slots: %v", err)
		}

		w.release(first)
		if err := old.Close(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		second := next.granted()
		if second.Token() <= first.Token() {
			t.Errorf("token %d after %d", second.Token(), first.Token())
		}
		if h, err := observer.Holder(w.Ctx(), "leader"); err != nil || h.Token != second.Token() || !access.Of(observer).Queued() {
			t.Errorf("an observer from before the switch shows %v, %v", h, err)
		}
		_, err := w.tryStart("late", oneSlot)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "uses the queue mode") {
			t.Errorf("a process with slots after the switch: %v", err)
		}
	})
}

// A member with slots joins and claims after the first check, and its reader never gets to the record that stops it.
func TestQueueChecksTheGroupAgain(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.createOneSlot()
		first := true
		switching := w.NewGate(func(r kmsg.Request) bool {
			records := r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records
			hold := first && strings.Contains(string(records), "group/queue-mode")
			first = first && !hold
			return hold
		}, kmsg.Produce)
		switching.Close()
		started := make(chan *node, 1)
		go func() {
			n, _ := w.tryStart("new")
			started <- n
		}()
		w.Until("the switch has begun", func() bool { return switching.Waiting() > 0 })
		filter := &requestFilter{key: kmsg.Fetch}
		old := w.startFiltered("old", filter, oneSlot)
		held := old.acquire("leader")
		stallReader(filter)
		switching.Open()

		next := (<-started).wait("leader")
		next.stillWaits(old.timing.TTL)
		if err := held.Ensure(0); err != nil {
			t.Fatalf("the test needs a holder that has noticed nothing: %v", err)
		}
	})
}

func TestQueueRefusesAGroupOfConsumers(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		var offsets kadm.Offsets
		offsets.AddOffset("work", 0, 7, -1)
		if err := w.Admin().CommitAllOffsets(w.Ctx(), "g", offsets); err != nil {
			t.Fatal(err)
		}
		_, err := w.tryStart("forgot-topics")
		kafkatest.WantFaults(t, err, `has some for topic "work"`)
		w.start("worker", func(c *Config, _ *slotgroup.Role) { c.Topics = []string{"work"} }).acquire("work/0")
	})
}

// The slot's last owner was frozen just before its commit.
func TestQueueFenceEndsTheFormerSlotsTransaction(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.createOneSlot()
		frozen := w.Client(kgo.TransactionalID("g/g-slots/0"), kgo.TransactionTimeout(time.Minute))
		if err := frozen.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := frozen.ProduceSync(w.Ctx(), &kgo.Record{Topic: "work"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		a := w.start("a")
		w.writerOf(w.fence(a), a.acquire("leader"))
		if frozen.EndTransaction(w.Ctx(), kgo.TryCommit) == nil {
			t.Error("the former owner committed after the takeover")
		}
	})
}
