package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const checkpointsOfG = "g-checkpoints"

// checkpointOwner is a process that has taken the resource work/0 over.
type checkpointOwner struct {
	*Writer
	node   *node
	fence  *Fence
	tenure *ownership.Tenure
}

func (w *world) checkpointOwner(name string) *checkpointOwner {
	n := w.start(name)
	o := &checkpointOwner{node: n, fence: n.fence()}
	o.acquire()
	return o
}

func (o *checkpointOwner) acquire() {
	o.tenure = o.node.acquire("work/0")
	o.Writer = o.node.w.takeOver(o.fence, o.tenure)
}

func (o *checkpointOwner) leave() {
	w := o.node.w
	w.release(o.tenure)
	testutil.Must(w.T, o.node.Close(w.Ctx()))
}

func (o *checkpointOwner) store(checkpoint string, records ...*kgo.Record) {
	w := o.node.w
	w.T.Helper()
	_, err := o.WriteCheckpoint(w.Ctx(), checkpoint, records...)
	testutil.Must(w.T, err)
}

func (o *checkpointOwner) want(want string) {
	w := o.node.w
	w.T.Helper()
	if got, err := o.Checkpoint(w.Ctx()); got != want || err != nil {
		w.T.Fatalf("the checkpoint is %q, %v; want %q", got, err, want)
	}
}

func (o *checkpointOwner) wantError(want error) {
	w := o.node.w
	w.T.Helper()
	if got, err := o.Checkpoint(w.Ctx()); !errors.Is(err, want) {
		w.T.Fatalf("the checkpoint is %q, %v; want %v", got, err, want)
	}
}

func (w *world) deleteCheckpoints() {
	_, err := kadm.NewClient(w.Client()).DeleteTopic(w.Ctx(), checkpointsOfG)
	testutil.Must(w.T, err)
}

func (w *world) appendCheckpoint(producer *kgo.Client, key, value string) {
	record := &kgo.Record{Topic: checkpointsOfG, Key: []byte(key), Value: []byte(value)}
	testutil.Must(w.T, producer.ProduceSync(w.Ctx(), record).FirstErr())
}

// blockCheckpoints leaves a transaction open in the checkpoints topic.
func (w *world) blockCheckpoints() *kgo.Client {
	producer := w.Client(kgo.TransactionalID("blocker"), kgo.TransactionTimeout(10*time.Minute))
	testutil.Must(w.T, producer.BeginTransaction())
	w.appendCheckpoint(producer, "work/0", "1:uncommitted")
	return producer
}

// onCheckpointFetch calls change with each fetch of the checkpoints topic. An error closes the connection.
func (w *world) onCheckpointFetch(change func(*kmsg.FetchRequestTopicPartition) error) {
	w.Cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		topics := r.(*kmsg.FetchRequest).Topics
		if len(topics) == 0 || !strings.HasSuffix(topics[0].Topic, "-checkpoints") {
			return nil, nil, false
		}
		err := change(&topics[0].Partitions[0])
		return nil, err, err != nil
	})
}

func TestCheckpointCommitsWithItsRecords(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, _ string) {
		_, err := kadm.NewClient(w.Client()).CreateTopic(w.Ctx(), 4, 3, nil, "out")
		testutil.Must(t, err)
		a := w.checkpointOwner("a")
		a.want("")
		a.store("1", kafkatest.Text("first")...)
		if v, err := a.WriteCheckpoint(w.Ctx(), "2", &kgo.Record{Topic: "missing"}); v != fence.NotApplied {
			t.Errorf("with a missing topic: %v, %v", v, err)
		}
		a.leave()
		b := w.checkpointOwner("b")
		if _, err := a.WriteCheckpoint(w.Ctx(), "3", kafkatest.Text("late")...); err == nil {
			t.Error("a former owner has written")
		}
		a.wantError(ownership.ErrReleased)
		b.want("1")
		if got := kafkatest.Committed(t, w.Opts(w.Dial), "out"); len(got) != 1 || got["first"] != 1 {
			t.Errorf("committed %v", got)
		}
	})
}

func TestCheckpointIsAnyTextWithinTheLimit(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		for _, checkpoint := range []string{strings.Repeat("x", MaxCheckpoint), "\xff\x00", "1:", ""} {
			a.store(checkpoint)
			a.want(checkpoint)
		}
		_, err := a.WriteCheckpoint(w.Ctx(), strings.Repeat("x", MaxCheckpoint+1))
		kafkatest.WantFaults(t, err, "at most 1024 bytes")
		var none context.Context
		_, err = a.WriteCheckpoint(none, "")
		kafkatest.WantFaults(t, err, "ctx")
		_, err = a.Checkpoint(none)
		kafkatest.WantFaults(t, err, "ctx")
	})
}

func TestCheckpointOfAnotherVersionIsRefused(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.store("1")
		w.appendCheckpoint(w.Client(), "other", "2:x")
		a.want("1")
		w.appendCheckpoint(w.Client(), "work/0", "2:x")
		a.wantError(ownership.ErrInvalid)
	})
}

func TestCheckpointWritesUseTheRequestsGuard(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		write := func(ctx context.Context) (fence.Verdict, error) { return a.WriteCheckpoint(ctx, "1") }
		guardtest.Refused(t, write)
		w.takeOver(a.fence, a.tenure)
		guardtest.Discards(t, write)
	})
}

func TestCheckpointShowsTheOutcomeOfAnUnknownWrite(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, _ string) {
		a := w.checkpointOwner("a")
		a.store("1")
		a.want("1")
		ctx, cancel := testCancel(w)
		w.Cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			cancel()
			time.Sleep(time.Millisecond) // The caller returns first. Otherwise an immediate retry could give it a verdict.
			return nil, errors.New("lost"), true
		})
		v, unknown := a.WriteCheckpoint(ctx, "2")
		if v != fence.Unknown {
			t.Fatalf("got %v, %v", v, unknown)
		}
		a.want("2")
		_, err := a.Settle(w.Ctx(), unknown)
		testutil.Must(t, err)
	})
}

func TestCheckpointWaitsForAnOpenTransactionWithoutStalling(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, _ string) {
		w.cfg.Timing.Stall = 6 * time.Second
		a := w.checkpointOwner("a")
		a.store("1")
		blocker := w.blockCheckpoints()
		a.store("2")
		w.appendCheckpoint(blocker, "work/0", "1:aborted")
		abort := time.AfterFunc(time.Minute, func() { _ = blocker.EndTransaction(t.Context(), kgo.TryAbort) })
		defer abort.Stop()
		a.want("2")
		if a.node.Heard("an open transaction") == 0 {
			t.Error("the wait was not reported")
		}
	})
}

func TestCheckpointThatCannotFetchStalls(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.cfg.Timing.Stall = 6 * time.Second
		w.onCheckpointFetch(func(*kmsg.FetchRequestTopicPartition) error { return errors.New("down") })
		w.checkpointOwner("a").wantError(ownership.ErrStalled)
	})
}

// Work that fails reads its checkpoint at each restart.
func TestRepeatedCheckpointsAreNoProgress(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.cfg.Timing.Stall = 6 * time.Second
		a := w.checkpointOwner("a")
		for range 10 {
			_, _ = a.Checkpoint(w.Ctx())
			time.Sleep(time.Second)
		}
		a.wantError(ownership.ErrStalled)
	})
}

func TestCheckpointStopsWaiting(t *testing.T) {
	for want, stop := range map[error]func(*checkpointOwner){
		ownership.ErrClosed:      func(o *checkpointOwner) { o.fence.Close() },
		ownership.ErrReleased:    func(o *checkpointOwner) { _ = o.tenure.Release(context.Background()) },
		context.DeadlineExceeded: func(*checkpointOwner) {},
	} {
		inQueueWorld(t, func(t *testing.T, w *world) {
			a := w.checkpointOwner("a")
			a.store("1")
			w.blockCheckpoints()
			time.AfterFunc(time.Second, func() { stop(a) })
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if _, err := a.Checkpoint(ctx); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestCheckpointsTopicMustBeCompacted(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		_, err := kadm.NewClient(w.Client()).CreateTopic(w.Ctx(), 1, 3, map[string]*string{kclient.CleanupPolicy: new("delete")}, checkpointsOfG)
		testutil.Must(t, err)
		a := w.checkpointOwner("a")
		_, err = a.WriteCheckpoint(w.Ctx(), "1")
		kafkatest.WantFaults(t, err, kclient.CleanupPolicy)
		a.wantError(ownership.ErrRecoverable)
		w.deleteCheckpoints()
		a.want("")
	})
}

func TestCheckpointLossIsSeenByANewProcess(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, _ string) {
		a := w.checkpointOwner("a")
		a.store("1")
		a.leave()
		w.deleteCheckpoints()
		b := w.checkpointOwner("b")
		b.wantError(ErrCheckpointLost)
		b.wantError(ownership.ErrRecoverable)
		b.store("2")
		b.want("2")
	})
}

func TestCheckpointThatWasOnlyReadCanBeLost(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.want("")
		w.appendCheckpoint(w.Client(), "work/0", "1:by an operator")
		a.want("by an operator")
		w.deleteCheckpoints()
		a.wantError(ErrCheckpointLost)
	})
}

func TestCheckpointWriteRecreatesTheTopic(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.store("1")
		w.deleteCheckpoints()
		if v, err := a.WriteCheckpoint(w.Ctx(), "2"); v != fence.NotApplied || !errors.Is(err, ownership.ErrRecoverable) {
			t.Errorf("got %v, %v", v, err)
		}
		a.store("2")
		a.want("2")
	})
}

// The new topic has the checkpoint below the cache's offset, and ends above it.
func TestCheckpointCacheEndsWithItsTopic(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.store("old")
		a.want("old")
		w.release(a.tenure)
		w.deleteCheckpoints()
		b := w.checkpointOwner("b")
		b.store("new")
		for range 5 {
			b.want("new")
		}
		b.leave()
		a.acquire()
		a.want("new")
	})
}

func TestCheckpointCacheEndsWhenRecordsAreDeleted(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.store("old")
		a.want("old")
		a.store("new")
		admin := kadm.NewClient(w.Client())
		ends, err := admin.ListEndOffsets(w.Ctx(), checkpointsOfG)
		testutil.Must(t, err)
		deleted, err := admin.DeleteRecords(w.Ctx(), ends.Offsets())
		testutil.Must(t, errors.Join(err, deleted.Error()))
		a.wantError(ErrCheckpointLost)
	})
}

// kfake cannot truncate a log, so it acknowledges one barrier at offset 0.
func TestCheckpointCacheEndsWhenTheLogIsTruncated(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		a.store("old")
		a.want("old")
		a.store("new")
		w.Cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			response := r.ResponseKind().(*kmsg.ProduceResponse)
			response.Topics = []kmsg.ProduceResponseTopic{{Topic: checkpointsOfG, Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}
			return response, nil, r.(*kmsg.ProduceRequest).TransactionID != nil
		})
		a.want("new")
	})
}

func TestCheckpointsOfAWorkersPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		run := func(name string, use func(context.Context, *Writer) error) {
			var done atomic.Int32
			worker, _ := w.startWorker(name, func(cfg *WorkerConfig) {
				cfg.Transactions = &FenceConfig{}
				cfg.Work = func(ctx context.Context, p *Partition) error {
					if err := use(ctx, p.Writer()); err != nil {
						t.Errorf("%s: %v", name, err)
					}
					done.Add(1)
					<-ctx.Done()
					return nil
				}
			})
			w.Until("all partitions have run", func() bool { return done.Load() == 3 })
			testutil.Must(t, worker.Close(w.Ctx()))
		}
		run("a", storeOwnName)
		run("b", checkOwnName)
		w.deleteCheckpoints()
		run("c", func(ctx context.Context, writer *Writer) error {
			if got, err := writer.Checkpoint(ctx); !errors.Is(err, ErrCheckpointLost) {
				return fmt.Errorf("after the deletion: %q, %v", got, err)
			}
			return nil
		})
	})
}

func storeOwnName(ctx context.Context, w *Writer) error {
	_, err := w.WriteCheckpoint(ctx, w.Stamp().Resource)
	return err
}

func checkOwnName(ctx context.Context, w *Writer) error {
	got, err := w.Checkpoint(ctx)
	if err == nil && got != w.Stamp().Resource {
		return fmt.Errorf("the checkpoint of %s is %q", w.Stamp().Resource, got)
	}
	return err
}

func TestCheckpointFromAnotherClusterIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.checkpointOwner("a")
		a.store("7")
		a.want("7")
		stored := w.CommittedRecords(checkpointsOfG)[0]
		if string(stored.Value) != "1:7" || changelog.OriginOf(stored).Cluster == "" {
			t.Fatalf("the record must have format 1, and name its cluster: %+v", stored)
		}
		changelog.Origin{Cluster: "east"}.Set(stored)
		testutil.Must(t, w.Client().ProduceSync(w.Ctx(), stored).FirstErr())
		a.want("7")
		a.store("8")
		a.want("8")
		if n := a.node.Heard("comes from another cluster"); n != 1 {
			t.Errorf("got %d warnings, want 1", n)
		}
	})
}
