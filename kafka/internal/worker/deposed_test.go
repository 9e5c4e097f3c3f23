package worker_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

// answerOffsetsFromMemory makes a broker report one stable offset for every partition.
func (w *world) answerOffsetsFromMemory(broker int32, offset int64) {
	w.Cluster.ControlKey(kmsg.OffsetFetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		if w.Cluster.CurrentNode() != broker {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.OffsetFetchResponse)
		group := kmsg.OffsetFetchResponseGroup{Group: "g"}
		for _, topic := range []string{"work", "g-claims"} {
			partition := kmsg.OffsetFetchResponseGroupTopicPartition{Offset: offset, LeaderEpoch: -1}
			group.Topics = append(group.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: topic, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{partition}})
		}
		resp.Groups = append(resp.Groups, group)
		return resp, nil, true
	})
}

// misleadNextMember gives a deposed coordinator to the next member's first lookup after its join.
func (w *world) misleadNextMember(offset int64) {
	deposed := (w.Cluster.CoordinatorFor("g") + 1) % 3
	w.answerOffsetsFromMemory(deposed, offset)
	joins := w.countRequests(kmsg.JoinGroup)
	kafkatest.MisleadLookup(w.Cluster, "g", deposed, func() bool { return joins.Load() > 0 })
}

func (w *world) wantCopiedOnce(n int) {
	w.T.Helper()
	time.Sleep(time.Minute)
	copies := w.read("out")
	total := 0
	for _, count := range copies {
		total += count
	}
	if len(copies) != n || total != n {
		w.T.Errorf("the output has %d copies of %d inputs, want %d", total, len(copies), n)
	}
}

// withCopiedInput gives a test a group that has copied 110 of 111 records.
func withCopiedInput(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 110)
		a := w.startWorker("a", withLongTransactions(copying))
		w.untilCommitted(1, 110)
		testutil.Must(t, a.Close(w.Ctx()))
		w.Produce(1, 110, 1)
		test(w)
		w.wantCopiedOnce(111)
	})
}

func TestNewOwnerIgnoresDeposedCoordinator(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		w.misleadNextMember(10)
		w.startWorker("b", withLongTransactions(copying))
	})
}

// The coordinator is replaced between two renewals, so the last renewal has proven the deposed one.
func TestRestartedWorkIgnoresDeposedCoordinator(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		var restarted atomic.Bool
		w.startWorker("b", withLongTransactions(func(ctx context.Context, p *kafka.Partition) error {
			if restarted.Swap(true) {
				return copying(ctx, p)
			}
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			w.answerOffsetsFromMemory(kafkatest.MoveCoordinator(w.Cluster, "g"), 110)
			_, err = copyOut(ctx, p, batch)
			return errors.Join(err, errors.New("restart"))
		}))
	})
}

func TestDeposedLeaderRewindsNothing(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "work", Err: kerr.OffsetOutOfRange, Count: 1})
		w.startWorker("b", withLongTransactions(copying))
	})
}

// Another program's offset has no leader epoch, so only the end of the log shows whether it is valid.
func TestDeposedLeaderResetsNoOffset(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		offsets := kadm.Offsets{}
		offsets.AddOffset("work", 0, 110, -1)
		testutil.Must(w.T, w.Admin().CommitAllOffsets(w.Ctx(), "g", offsets))
		w.Cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			asked := r.(*kmsg.ListOffsetsRequest).Topics[0]
			if asked.Topic != "work" || asked.Partitions[0].Timestamp != -1 || asked.Partitions[0].CurrentLeaderEpoch >= 0 {
				return nil, nil, false
			}
			resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "work", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 10}}}}
			return resp, nil, true
		})
		w.startWorker("b", withLongTransactions(copying), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	})
}

func TestWorkerLeavesDeposedLeader(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		deposed := w.Cluster.LeaderFor("work", 0)
		testutil.Must(w.T, w.Cluster.MoveTopicPartition("g-claims", 0, (deposed+1)%3))
		for partition := range int32(4) {
			testutil.Must(w.T, w.Cluster.MoveTopicPartition("out", partition, (deposed+1)%3))
		}
		w.Cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			if w.Cluster.CurrentNode() != deposed {
				return nil, nil, false
			}
			w.Cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
			return r.ResponseKind(), nil, true
		})
		w.startWorker("b", withLongTransactions(copying))
		time.Sleep(20 * time.Second)
		testutil.Must(w.T, w.Cluster.MoveTopicPartition("work", 0, (deposed+1)%3))
	})
}

func TestOffsetsAreReadBeforeOffsetFetch8(t *testing.T) {
	withCopiedInput(t, func(w *world) {
		w.startWorker("b", withLongTransactions(copying), kgo.MaxVersions(kversion.V2_8_0()))
	})
}

func TestExistingTopicNeedsNoController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		controller := w.NewGate(nil, kmsg.CreateTopics)
		controller.Close()
		defer controller.Open()
		began := time.Now()
		testutil.Must(t, kafka.CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("CreateClaimsTopic took %v", took)
		}
	})
}
