package worker_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

func (w *world) metadata() *kmsg.MetadataResponse {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(w.Ctx(), w.Client())
	testutil.Must(w.T, err)
	return all
}

// leadOnly makes a broker the leader of partition 0 of a topic, and of no other. It leads nothing if the topic is "".
func (w *world) leadOnly(broker int32, topic string) {
	for _, t := range w.metadata().Topics {
		for _, p := range t.Partitions {
			if *t.Topic == topic && p.Partition == 0 {
				testutil.Must(w.T, w.Cluster.MoveTopicPartition(topic, 0, broker))
			} else if p.Leader == broker {
				testutil.Must(w.T, w.Cluster.MoveTopicPartition(*t.Topic, p.Partition, (broker+1)%3))
			}
		}
	}
}

// answerOn lets answer respond to the requests of a kind that reach one broker.
func answerOn[R kmsg.Request](w *world, broker int32, key kmsg.Key, answer func(R) kmsg.Response) {
	w.Cluster.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		if w.Cluster.CurrentNode() != broker {
			return nil, nil, false
		}
		return answer(r.(R)), nil, true
	})
}

// depose replaces the leader of a topic's partition 0, which must be its only partition. The former leader does not learn of that. It
// keeps its metadata and its log, and refuses later epochs.
func (w *world) depose(topic string) {
	deposed := w.Cluster.LeaderFor(topic, 0)
	known := w.metadata()
	epoch := known.Topics[slices.IndexFunc(known.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == topic })].Partitions[0].LeaderEpoch
	ends, err := w.Admin().ListEndOffsets(w.Ctx(), topic)
	testutil.Must(w.T, err)
	answerOn(w, deposed, kmsg.Metadata, func(r *kmsg.MetadataRequest) kmsg.Response {
		resp := *known
		resp.Version = r.Version
		resp.Topics = slices.DeleteFunc(slices.Clone(known.Topics), func(t kmsg.MetadataResponseTopic) bool {
			return r.Topics != nil && !slices.ContainsFunc(r.Topics, func(asked kmsg.MetadataRequestTopic) bool {
				return asked.TopicID == t.TopicID || asked.Topic != nil && *asked.Topic == *t.Topic
			})
		})
		return &resp
	})
	answerOn(w, deposed, kmsg.ListOffsets, func(r *kmsg.ListOffsetsRequest) kmsg.Response {
		end := kmsg.ListOffsetsResponseTopicPartition{Offset: ends[topic][0].Offset, LeaderEpoch: epoch}
		if r.Topics[0].Partitions[0].CurrentLeaderEpoch > epoch {
			end.ErrorCode = kerr.UnknownLeaderEpoch.Code
		}
		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{end}}}
		return resp
	})
	answerOn(w, deposed, kmsg.Fetch, func(r *kmsg.FetchRequest) kmsg.Response {
		w.Cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
		return r.ResponseKind()
	})
	time.Sleep(600 * time.Millisecond) // A fetch that is in flight would learn of the successor.
	testutil.Must(w.T, w.Cluster.MoveTopicPartition(topic, 0, (deposed+1)%3))
	for w.Cluster.CoordinatorFor("g") == deposed {
		kafkatest.MoveCoordinator(w.Cluster, "g")
	}
}

// sendToSuccessor writes records with a client that does not know the deposed broker.
func (w *world) sendToSuccessor(records ...*kgo.Record) {
	for _, r := range records {
		successor := fmt.Sprint("localhost:", 9001+w.Cluster.LeaderFor(r.Topic, 0))
		cl, err := kgo.NewClient(kgo.SeedBrokers(successor), kgo.Dialer(w.Dial), kgo.DisableIdempotentWrite(), kgo.DisableClientMetrics())
		testutil.Must(w.T, err)
		testutil.Must(w.T, cl.ProduceSync(w.Ctx(), r).FirstErr())
		cl.Close()
	}
}

// withDeposedBroker runs a test with a broker that is the group's coordinator, and with one that is not. The worker refreshes its
// metadata every five seconds, so the test also runs at two times within that period.
func withDeposedBroker(t *testing.T, test func(w *world, broker int32, delay time.Duration)) {
	for name, distance := range map[string]int32{"coordinator": 0, "other broker": 1} {
		for _, delay := range []time.Duration{0, 2500 * time.Millisecond} {
			t.Run(fmt.Sprint(name, " after ", delay), func(t *testing.T) {
				withState(t, 1, func(t *testing.T, w *world) { test(w, (w.Cluster.CoordinatorFor("g")+distance)%3, delay) })
			})
		}
	}
}

func TestDeposedLeaderFiresNoTimer(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, payments := range []string{"work", "xtra"} {
		t.Run(payments, func(t *testing.T) {
			withDeposedBroker(t, func(w *world, broker int32, delay time.Duration) {
				if payments == "work" {
					w.startOrders("a")
				} else {
					w.startOrders("a", joined)
				}
				w.leadOnly(broker, payments)
				time.Sleep(20*time.Second + delay)
				w.sendRecords(aged("work", 0, "a=order"), aged("work", 0, "b=order"))
				time.Sleep(payWithin - time.Second)
				w.depose(payments)
				w.sendToSuccessor(aged(payments, time.Second, "a=pay"))
				time.Sleep(time.Minute)
				w.wantOutput("a:paid b:cancelled")
			})
		})
	}
}

func TestDeposedLeaderLetsNoJoinPassItsRecords(t *testing.T) {
	testutil.SkipIfShort(t)
	withDeposedBroker(t, func(w *world, broker int32, delay time.Duration) {
		w.startOrders("a", joined)
		w.leadOnly(broker, "xtra")
		time.Sleep(20*time.Second + delay)
		w.depose("xtra")
		w.sendToSuccessor(aged("xtra", time.Second, "a=order"), aged("work", 0, "a=pay"))
		time.Sleep(30 * time.Second)
		w.wantOutput("a:paid")
	})
}

// The worker knows that the log has a further record. Its fetches are slow, and it asks a deposed leader whether that record still exists.
func TestDeposedLeaderProvesNoRangeEmpty(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", 0, "a=order"))
		w.startOrders("a")
		w.untilCommitted(1, 1)
		var slow atomic.Bool
		slow.Store(true)
		w.Cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			fetch, resp := r.(*kmsg.FetchRequest), r.ResponseKind().(*kmsg.FetchResponse)
			if !slow.Load() || w.Cluster.CurrentNode() != 0 {
				return nil, nil, false
			}
			if fetch.MaxWaitMillis > 0 {
				w.Cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
				return resp, nil, true
			}
			empty := kmsg.FetchResponseTopicPartition{HighWatermark: 1, LastStableOffset: 1, PreferredReadReplica: -1}
			if fetch.Topics[0].Partitions[0].CurrentLeaderEpoch >= 0 {
				empty.ErrorCode = kerr.UnknownLeaderEpoch.Code
			}
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "work", TopicID: fetch.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{empty}}}
			return resp, nil, true
		})
		w.leadOnly(0, "work")
		time.Sleep(20 * time.Second)
		w.sendRecords(aged("work", 0, "a=pay"))
		time.Sleep(payWithin + 20*time.Second)
		slow.Store(false)
		w.wantOutput("a:paid")
	})
}

// timerDelays is an OnTimer that fails the test if a timer is late.
type timerDelays struct {
	t     *testing.T
	fired atomic.Int32
}

func (d *timerDelays) onTimer(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	if late := time.Since(r.Timestamp); late > 2300*time.Millisecond { // One round of a second passes the timer's time, and the next fires it.
		d.t.Errorf("a timer of partition %d is %v late", r.Partition, late)
	}
	d.fired.Add(1)
	return nil, nil
}

func TestIdlePartitionsFireTheirTimersPromptly(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, test := range map[string]struct {
		partitions int
		cluster    []kfake.Opt
		fault      func(*world)
	}{
		"one broker":       {4, []kfake.Opt{kfake.NumBrokers(1), kfake.Ports(9001)}, func(*world) {}},
		"a stopped broker": {4, nil, (*world).stopCoordinator},
		"60 partitions":    {60, nil, func(*world) {}},
		"300 partitions":   {300, nil, func(*world) {}},
	} {
		t.Run(name, func(t *testing.T) {
			if test.partitions > 100 {
				testutil.FullOnly(t)
			}
			synctest.Test(t, func(t *testing.T) {
				w := &world{World: kafkatest.NewWorld(t, test.partitions, append(test.cluster, kfake.SeedTopics(1, "out", "dead"))...)}
				w.cfg = kafka.Config{Group: "g", Topics: []string{"work"}, Owner: "o", Replicas: 1, AllowSingleReplica: true}
				testutil.Must(t, kafka.CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
				var orders []*kgo.Record
				for p := range int32(test.partitions) {
					orders = append(orders, &kgo.Record{Topic: "work", Partition: p, Key: []byte("a"), Value: []byte("order")})
				}
				w.sendRecords(orders...)
				delays := &timerDelays{t: t}
				w.startOrders("a", onTimer(delays.onTimer))
				w.untilCommitted(test.partitions, 1)
				test.fault(w)
				time.Sleep(time.Until(orders[0].Timestamp.Add(payWithin)))
				lists, proofs := w.countRequests(kmsg.ListOffsets), w.countRequests(kmsg.OffsetCommit)
				time.Sleep(2500 * time.Millisecond)
				t.Logf("%d ListOffsets and %d OffsetCommit requests", lists.Load(), proofs.Load())
				if n := int(delays.fired.Load()); n != test.partitions || lists.Load()+proofs.Load() > 30 {
					t.Errorf("%d of %d timers have fired; want all, with at most 30 ListOffsets and OffsetCommit requests", n, test.partitions)
				}
			})
		})
	}
}

// stopCoordinator stops the broker that coordinates the group, after its partitions have moved.
func (w *world) stopCoordinator() {
	stopped := w.Cluster.CoordinatorFor("g")
	w.leadOnly(stopped, "")
	time.Sleep(10 * time.Second)
	testutil.Must(w.T, w.Cluster.RemoveNode(stopped))
}

// The coordinator has no part in the input, so producers have lost nothing, and the timers need not wait for their retries.
func TestTimerFiresAsSoonAsTheLeaderEpochIsConfirmed(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", 0, "a=order"))
		var fired atomic.Bool
		w.startOrders("a", onTimer(func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
			fired.Store(true)
			return nil, nil
		}))
		time.Sleep(payWithin)
		outage := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
		time.Sleep(6 * time.Second)
		if fired.Load() {
			t.Error("the timer has fired without a confirmation")
		}
		outage.Remove()
		time.Sleep(3 * time.Second)
		if !fired.Load() {
			t.Error("the timer has not fired")
		}
	})
}
