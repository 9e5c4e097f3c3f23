package worker_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
)

func TestJoinedPartitionsHaveOneOwner(t *testing.T) {
	withState(t, 6, func(t *testing.T, w *world) {
		var owners sync.Map // By topic/partition.
		for i := range 4 {
			w.startHandler(fmt.Sprint("member-", i), func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				owners.Store(slotname.Join(r.Topic, r.Partition), i)
				return nil, nil
			}, joined)
		}
		time.Sleep(time.Minute)
		for p := range int32(6) {
			w.Send("xtra", p, "a=1")
			w.Send("work", p, "a=1")
			w.Until("one member has handled both records", func() bool {
				first, found := owners.Load(fmt.Sprint("work/", p))
				second, _ := owners.Load(fmt.Sprint("xtra/", p))
				return found && first == second
			})
		}
		groups, err := w.Admin().DescribeGroups(w.Ctx(), "g")
		testutil.Must(t, err)
		for _, member := range groups["g"].Members {
			subscribed, _ := member.Join.AsConsumer()
			assigned, _ := member.Assigned.AsConsumer()
			if topics := assigned.Topics; len(subscribed.Topics) != 2 || len(topics) != 2 || !slices.Equal(topics[0].Partitions, topics[1].Partitions) {
				t.Errorf("a member subscribes to %v, and has %v", subscribed.Topics, topics)
			}
		}
	})
}

// sendInTurns leaves the output turnsOutput to a worker that merges by timestamp.
func (w *world) sendInTurns() {
	w.Send("xtra", 0, "a=1")
	w.Send("work", 0, "a=2 a=3")
	w.Send("xtra", 0, "a=4")
	w.Send("work", 0, "a=5")
}

const turnsOutput = "a=1 a=12 a=123 a=1234 a=12345 "

// delayXtra holds the fetches of the topic xtra, and of no other input.
func (w *world) delayXtra() *kafkatest.Gate {
	testutil.Must(w.T, w.Cluster.MoveTopicPartition("work", 0, 0))
	testutil.Must(w.T, w.Cluster.MoveTopicPartition("xtra", 0, 1))
	id := w.Cluster.TopicInfo("xtra").TopicID
	fetches := w.NewGate(func(r kmsg.Request) bool {
		return slices.ContainsFunc(r.(*kmsg.FetchRequest).Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == id })
	}, kmsg.Fetch)
	fetches.Close()
	return fetches
}

func TestBacklogIsMergedByTimestamp(t *testing.T) {
	inEachForm(t, func(t *testing.T, w *world, form func(*kafka.WorkerConfig)) {
		w.sendInTurns()
		fetches := w.delayXtra()
		w.startHandler("a", concatenate, stateful, joined, form)
		w.Until("the worker fetches", func() bool { return fetches.Waiting() > 0 })
		var rechecks atomic.Int32
		w.NewGate(func(r kmsg.Request) bool {
			if r.(*kmsg.FetchRequest).MaxWaitMillis == 0 && !fetchesChangelog(r) {
				rechecks.Add(1)
			}
			return false
		}, kmsg.Fetch)
		time.Sleep(time.Minute)
		if n := rechecks.Load(); n < 1 || n > 2 {
			t.Errorf("the wait has cost %d fetches, want 1 or 2", n)
		}
		fetches.Open()
		w.wantOutput(turnsOutput)

		began := time.Now()
		w.Send("work", 0, "b=1")
		w.wantOutput(turnsOutput + "b=1")
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("a record has waited %v for an idle topic", took)
		}
	})
}

func TestJoinDoesNotWaitForExpiredRecords(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState(joined)
		w.sendInTurns()
		w.deleteRecords(1, -1)
		w.startHandler("a", concatenate, stateful, joined)
		w.wantOutput(builtOutput + "a=121 a=1214")

		began := time.Now()
		w.Send("xtra", 0, "c=1")
		w.wantOutput(builtOutput + "a=121 a=1214 c=1")
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("a later record has waited %v for the same offsets", took)
		}
	})
}

// Each call of Work commits two records of a longer delivery, and fails.
func TestCommitCoversTheEarlierRecordsOfAllTopics(t *testing.T) {
	for _, maxBatch := range []int{1, 100} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendInTurns()
			w.startWorker("a", func(c *kafka.WorkerConfig) {
				stateful(c)
				joined(c)
				c.MaxBatch = maxBatch
				c.Work = func(ctx context.Context, p *kafka.Partition) error {
					var records []*kgo.Record
					for len(records) < 3 {
						batch, err := p.Next(ctx)
						if err != nil {
							return err
						}
						records = append(records, batch...)
					}
					first, _ := concatenate(ctx, records[0])
					second, _ := concatenate(ctx, records[1])
					w.wantAccepted(p.CommitWith(ctx, records[1], first[0], second[0]))
					return errBadRecord
				}
			})
			w.wantOutput("a=1 a=12 a=123 a=1234")
		})
	}
}

func TestRecordOfAJoinedTopicIsSkipped(t *testing.T) {
	inEachForm(t, func(t *testing.T, w *world, form func(*kafka.WorkerConfig)) {
		w.sendInTurns()
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if string(r.Value) == "4" {
				return nil, errBadRecord
			}
			return concatenate(ctx, r)
		}, stateful, joined, form, func(c *kafka.WorkerConfig) { c.DeadLetterTopic = "" })
		o := w.operator().of("xtra/0")
		status := o.await("the record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
		if first := sinkctl.StatusOf(o.log, "work/0"); *status.Record != 1 || status.JoinedTo != "work/0" || first.Record != nil {
			t.Fatalf("the statuses are %+v and %+v", first, status)
		}
		o.wantOutcome(o.send(sinkctl.Skip, status, 2), sinkctl.Applied)
		w.wantOutput("a=1 a=12 a=123 a=1235")

		o.setPaused(true)
		w.Send("work", 0, "b=1")
		w.wantOutput("a=1 a=12 a=123 a=1235")
		o.setPaused(false)
		w.wantOutput("a=1 a=12 a=123 a=1235 b=1")
	})
}

func TestMemberWithOtherTopicsWaitsAndKeepsTheState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		old := w.startHandler("old", concatenate, stateful, func(c *kafka.WorkerConfig) { c.Topics = []string{"xtra"} })
		w.Send("xtra", 0, "a=1")
		w.wantOutput("a=1")
		w.Send("work", 0, "a=2")
		next := w.startHandler("next", concatenate, stateful, joined)
		next.awaitReport("waits until the members with other Topics")
		w.wantOutput("a=1")
		old.stop()
		w.wantOutput("a=1 a=12")
		next.stop()
		w.Send("work", 0, "a=3")
		w.startHandler("last", concatenate, stateful)
		w.wantOutput("a=1 a=12 a=123")
	})
}

func TestTakeoverAbortsTheTransactionsOfAllTopics(t *testing.T) {
	for _, id := range []string{"g/work/0", "g/xtra/0"} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.buildState()
			w.openTransaction(id)
			w.Send("xtra", 0, "b=2")
			w.startHandler("a", concatenate, stateful, joined)
			w.wantOutput(builtOutput + "b=12")
		})
	}
}
