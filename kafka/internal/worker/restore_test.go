package worker_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
)

func fetchesChangelog(r kmsg.Request) bool {
	return slices.ContainsFunc(r.(*kmsg.FetchRequest).Topics, func(t kmsg.FetchRequestTopic) bool { return t.Topic == "state" })
}

// onChangelogFetch makes each fetch of a restore return one batch, and calls f before it.
func (w *world) onChangelogFetch(f func(*kmsg.FetchRequestTopicPartition)) {
	w.Cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		if fetch := r.(*kmsg.FetchRequest); fetch.MaxWaitMillis == 0 && fetchesChangelog(r) {
			fetch.Topics[0].Partitions[0].PartitionMaxBytes = 1
			f(&fetch.Topics[0].Partitions[0])
		}
		return nil, nil, false
	})
}

// openTransaction writes to the changelog as another producer.
func (w *world) openTransaction(id string) *kgo.Client {
	cl := w.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	testutil.Must(w.T, cl.BeginTransaction())
	testutil.Must(w.T, cl.ProduceSync(w.Ctx(), &kgo.Record{Topic: "state", Key: []byte("b"), Value: []byte("aborted")}).FirstErr())
	return cl
}

func (w *world) deleteTopic(topic string) {
	_, err := w.Admin().DeleteTopic(w.Ctx(), topic)
	testutil.Must(w.T, err)
}

func (w *world) commitOffset(topic string, offset int64, metadata string) {
	at := kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: metadata}
	testutil.Must(w.T, w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, kadm.Offsets{topic: {0: at}}))
}

// The last stable offset is below a committed change.
func TestRestoreWaitsForAnOpenTransaction(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		a := w.startHandler("a", concatenate, stateful)
		w.Send("work", 0, "a=1")
		w.wantOutput("a=1")
		stranger := w.openTransaction("stranger")
		w.Send("work", 0, "a=2")
		w.wantOutput("a=1 a=12")
		a.stop()
		w.Send("work", 0, "a=3 b=1")
		b := w.startHandler("b", concatenate, stateful, func(c *kafka.WorkerConfig) { c.Timing.Stall = 4 * time.Second })
		b.awaitReport(`for an open transaction of transactional id "stranger"`)
		w.operator().await("the partition is restoring", func(s *sinkctl.Status) bool { return s.Restored != nil })
		testutil.Must(t, stranger.EndTransaction(w.Ctx(), kgo.TryAbort))
		w.wantOutput("a=1 a=12 a=123 b=1")
		if b.node.Heard("→ lost")+b.node.Heard("does not match") > 0 {
			t.Error("the wait was taken for a fault")
		}
	})
}

// The group has accepted the offset of a former owner, in a transaction that the takeover does not end. Its change arrives later.
func TestRestoreIncludesALateChange(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("work", 0, "a=3 a=4")
		carrier := w.Client(kgo.TransactionalID("carrier"), kgo.TransactionTimeout(10*time.Minute))
		testutil.Must(t, carrier.BeginTransaction())
		testutil.Must(t, carrier.ProduceSync(w.Ctx(), kafkatest.Text("a=123")...).FirstErr())
		id, epoch, err := carrier.ProducerID(w.Ctx())
		testutil.Must(t, err)
		offset := kmsg.TxnOffsetCommitRequestTopicPartition{Offset: 4, LeaderEpoch: -1, Metadata: new(`tenure/2 {"state":{"v":1,"keys":2,"bytes":206,"sum":"2306096031346307203","partitions":1,"topics":1}} `)}
		commit := kmsg.TxnOffsetCommitRequest{TransactionalID: "carrier", ProducerID: id, ProducerEpoch: epoch, Group: "g", Generation: -1}
		commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "work", TopicID: w.Cluster.TopicInfo("work").TopicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{offset}}}
		_, err = commit.RequestWith(w.Ctx(), carrier)
		testutil.Must(t, err)

		w.startHandler("a", concatenate, stateful)
		time.Sleep(time.Minute)
		testutil.Must(t, carrier.ProduceSync(w.Ctx(), &kgo.Record{Topic: "state", Key: []byte("a"), Value: []byte("123")}).FirstErr())
		testutil.Must(t, carrier.EndTransaction(w.Ctx(), kgo.TryCommit))
		w.wantOutput(builtOutput + "a=123 a=1234")
	})
}

func TestLongRestoreShowsItsProgressAndIsNoStall(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		words := "a=1 b=1 c=1 d=1 e=1 f=1 g=1 h=1 "
		w.Send("work", 0, words)
		a := w.startHandler("a", concatenate, stateful, func(c *kafka.WorkerConfig) { c.MaxBatch = 1 })
		w.wantOutput(words)
		a.stop()
		w.onChangelogFetch(func(*kmsg.FetchRequestTopicPartition) { w.Cluster.SleepControl(func() { time.Sleep(2 * time.Second) }) })
		var events stateEvents
		b := w.startHandler("b", concatenate, stateful, events.install, func(c *kafka.WorkerConfig) { c.Timing.Stall = 4 * time.Second })
		o := w.operator()
		status := o.await("most is restored", func(s *sinkctl.Status) bool { return s.Restored != nil && *s.Restored >= 80 })
		w.Send("work", 0, "h=2")
		w.wantOutput(words + "h=12")
		o.await("the restore has ended", func(s *sinkctl.Status) bool { return s.Restored == nil })
		if !status.Since.IsZero() || b.node.Heard("→ lost")+b.node.Heard("trouble with work") > 0 {
			t.Errorf("the restore was taken for a fault: %+v", status)
		}
		time.Sleep(worker.LagInterval)
		restores, bytes := events.seen()
		if last := restores[len(restores)-1]; len(restores) < 5 || !last.Done || last.Keys != 8 || last.Offset != last.End || bytes != 8*102+1 {
			t.Errorf("the hook has heard of %v and %d bytes", restores, bytes)
		}
	})
}

// Compaction can remove a tombstone after a slow restore has read its key.
func TestRestoreThatMissesATombstoneIsRepeated(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		a := w.startHandler("a", concatenate, stateful)
		w.Send("work", 0, "b=-")
		w.wantOutput(builtOutput + "b=")
		a.stop()
		changes := w.CommittedRecords("state")
		tombstone := changes[len(changes)-1].Offset
		var missed atomic.Bool
		w.onChangelogFetch(func(p *kmsg.FetchRequestTopicPartition) {
			if p.FetchOffset == tombstone && !missed.Swap(true) {
				p.FetchOffset++
			}
		})
		w.Send("work", 0, "b=2")
		b := w.startHandler("b", concatenate, stateful)
		w.wantOutput(builtOutput + "b= b=2")
		if !missed.Load() || b.node.Heard("does not match") > 0 {
			t.Errorf("the tombstone was missed: %v", missed.Load())
		}
	})
}

func TestStateThatDoesNotMatchBlocksUntilItIsAccepted(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, c := range map[string]struct {
		damage   func(*world)
		accepted string
	}{
		"recreated changelog": {func(w *world) { w.deleteTopic("state") }, "a=3"},
		"another writer":      {func(w *world) { w.Send("state", 0, "a=xy") }, "a=xy3"},
		"reset offset":        {func(w *world) { w.commitOffset("work", 2, "") }, "a=122 a=1223"},
		"reset joined offset": {func(w *world) {
			w.Send("xtra", 0, "a=x")
			w.commitOffset("xtra", 1, "")
		}, "a=123"},
		"expired offsets": {func(w *world) {
			_, err := w.Admin().DeleteGroup(w.Ctx(), w.cfg.Group)
			testutil.Must(w.T, err)
		}, "a=121 b=11 a=1212 a=12123"},
		"deleted records": {func(w *world) {
			_, err := w.Admin().DeleteRecords(w.Ctx(), kadm.Offsets{"state": {0: {Topic: "state", At: -1}}})
			testutil.Must(w.T, err)
		}, "a=3"},
	} {
		t.Run(name, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				w.buildState(joined)
				c.damage(w)
				w.Send("work", 0, "a=3")
				o := w.operator()
				a := w.startHandler("a", concatenate, stateful, joined)
				a.awaitReport("does not match")
				o.wantOutcome(o.send(sinkctl.Cancel, o.awaitChange(sinkctl.StateMismatch), 0), sinkctl.Applied)
				a.stop()
				b := w.startHandler("b", concatenate, stateful, joined)
				b.awaitReport("does not match")
				w.wantOutput(builtOutput)
				o = o.of("xtra/0")
				o.wantOutcome(o.send(sinkctl.Accept, o.awaitChange(sinkctl.StateMismatch), 0), sinkctl.Applied)
				w.wantOutput(builtOutput + c.accepted)
			})
		})
	}
}

func TestChangelogThatIsRecreatedUnderAWorkerIsRebuiltByASeek(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.startHandler("a", concatenate, stateful)
		w.Send("work", 0, "a=1")
		w.wantOutput("a=1")
		w.deleteTopic("state")
		w.createChangelog(1)
		w.Send("work", 0, "a=2")
		o := w.operator()
		o.wantOutcome(o.send(sinkctl.Seek, o.awaitChange(sinkctl.StateMismatch), 0), sinkctl.Applied)
		w.wantOutput("a=1 a=1 a=12")
	})
}

func TestAddedPartitionsBlockUntilTheyAreAccepted(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		grow := func(topic string) {
			_, err := w.Admin().UpdatePartitions(w.Ctx(), 2, topic)
			testutil.Must(t, err)
		}
		a := w.startHandler("a", concatenate, stateful)
		w.Send("work", 0, "a=1")
		w.wantOutput("a=1")
		grow("work")
		w.Send("work", 0, "b=1")
		w.Send("work", 1, "a=2")
		a.awaitReport("must be 2, as in topic work")
		grow("state")
		old := w.operator()
		added := old.of("work/1")
		added.awaitChange(sinkctl.Repartitioned)
		w.wantOutput("a=1")
		old.wantOutcome(old.send(sinkctl.Accept, old.awaitChange(sinkctl.Repartitioned), 0), sinkctl.Applied)
		time.Sleep(time.Minute)
		w.wantOutput("a=1 b=1")
		added.wantOutcome(added.send(sinkctl.Accept, added.awaitChange(sinkctl.Repartitioned), 0), sinkctl.Applied)
		w.wantOutput("a=1 b=1 a=2")
	})
}

func TestStateOfALaterFormatIsRefused(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.commitOffset("work", 0, `tenure/2 {"state":{"v":3}} `)
		w.startHandler("a", concatenate, stateful).awaitReport("run the later release")
	})
}

func TestRestoreStopsAtTheLimit(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("state", 0, "c="+strings.Repeat("x", 100))
		a := w.startHandler("a", concatenate, stateful, limitState(300))
		a.awaitReport("MaxStateBytes = 300")
		if a.node.Heard("does not match") > 0 {
			t.Error("the restore has read the whole changelog")
		}
	})
}

func TestIdleWorkerReportsADeletedChangelog(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		a := w.startHandler("a", concatenate, stateful)
		w.Send("work", 0, "a=1")
		w.wantOutput("a=1")
		w.deleteTopic("state")
		a.awaitReport("restarting a Worker does that")
	})
}

func TestResetOffsetIsReportedWithThatOfTheState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.commitOffset("work", 1, "")
		w.startHandler("a", concatenate, stateful).awaitReport("its state belongs to offset 3")
	})
}

func TestPartitionThatWasAddedDuringAStopIsReadFromItsStart(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		_, err := w.Admin().UpdatePartitions(w.Ctx(), 2, "work", "state")
		testutil.Must(t, err)
		w.Send("work", 1, "c=1")
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			stateful(c)
			c.Handle = concatenate
		}, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		o := w.operator().of("work/1")
		o.wantOutcome(o.send(sinkctl.Accept, o.awaitChange(sinkctl.Repartitioned), 0), sinkctl.Applied)
		w.wantOutput(builtOutput + "c=1")
	})
}

// Each partition has peaked while the others were small.
func TestStatesThatWereSweptInTurnRestart(t *testing.T) {
	withState(t, 4, func(t *testing.T, w *world) {
		large := "b=" + strings.Repeat("x", 1000)
		a := w.startHandler("a", concatenate, stateful, limitState(2200), func(c *kafka.WorkerConfig) { c.MaxBatch = 1 })
		var output string
		for partition := range int32(4) {
			w.Send("work", partition, "a=1 "+large+" b=- c=1 d=1")
			output += "a=1 " + large + " b= c=1 d=1 "
			w.wantOutput(output)
		}
		a.stop()
		w.onChangelogFetch(func(*kmsg.FetchRequestTopicPartition) {})
		b := w.startHandler("b", concatenate, stateful, limitState(2200))
		for partition := range int32(4) {
			w.Send("work", partition, "a=2")
			output += "a=12 "
			w.wantOutput(output)
		}
		if b.node.Heard("MaxStateBytes") > 0 {
			t.Error("a restore has exceeded the limit")
		}
	})
}

// The commit is applied, but its owner does not learn that. It does not change the state, so the checksum cannot reveal it.
func TestOffsetBeforeAnUnknownCommitIsNotFinal(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("work", 0, "a=")
		endTxn := w.NewGate(nil, kmsg.EndTxn)
		failed := make(chan error, 1)
		a := w.startHandler("a", concatenate, stateful, inWork, func(c *kafka.WorkerConfig) {
			usual := c.Work
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				limited, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				endTxn.Close()
				err := usual(limited, p)
				endTxn.Open()
				failed <- err
				<-ctx.Done()
				return err
			}
		})
		if err := <-failed; !errors.Is(err, ownership.ErrUnknown) {
			t.Fatalf("the commit returned %v", err)
		}
		w.wantOutput(builtOutput + "a=12")
		a.stop()
		w.commitOffset("work", 0, "")
		w.startHandler("b", concatenate, stateful)
		if change := w.operator().awaitChange(sinkctl.StateMismatch).Change; change.Remedy != (sinkctl.Remedy{}) {
			t.Errorf("the remedy would repeat an output: %+v", change)
		}
	})
}

// Another group has started at the same time, and has written the first barrier of one partition.
func TestPartitionZeroDecidesWhichGroupUsesAChangelog(t *testing.T) {
	for partition, output := range []string{"", "a=1"} {
		withState(t, 2, func(t *testing.T, w *world) {
			w.createChangelog(2)
			barrier := &kgo.Record{Topic: "state", Partition: int32(partition), Key: []byte(changelog.BarrierKey)}
			changelog.Origin{Group: "other"}.Set(barrier)
			testutil.Must(t, w.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.Ctx(), barrier).FirstErr())
			w.Send("work", 1, "a=1")
			w.startHandler("a", concatenate, stateful)
			time.Sleep(time.Minute)
			w.wantOutput(output)
		})
	}
}

// createChangelog creates the topic "state" without a Worker.
func (w *world) createChangelog(partitions int32) {
	w.T.Helper()
	_, err := w.Admin().CreateTopic(w.Ctx(), partitions, 3, map[string]*string{kclient.CleanupPolicy: new("compact")}, "state")
	testutil.Must(w.T, err)
}
