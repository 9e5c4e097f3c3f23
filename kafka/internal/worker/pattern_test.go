package worker_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// discoveryTime is the time in which a new topic must be read.
const discoveryTime = 30 * time.Second

// withoutSessions is for the tests that delete a topic during a fetch. kfake would keep the topic in the fetch session and answer
// every fetch at once, so that virtual time stops.
var withoutSessions = kgo.DisableFetchSessions()

// patternWorld has Workers that copy the topics of a pattern to the topic "out".
type patternWorld struct {
	*world
	want map[string]int // The values that must be copied, each with the count 1.
	sent int
}

func withPattern(t *testing.T, test func(*testing.T, *patternWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &patternWorld{world: newWorld(t, 1, kfake.SeedTopics(4, "out")), want: map[string]int{}}
		w.cfg.Topics = nil
		w.cfg.TopicPattern = `db\..*`
		test(t, w)
	})
}

func copyValue(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	return kafkatest.Text(string(r.Value)), nil
}

func copyValues(c *kafka.WorkerConfig) { c.Handle = copyValue }

// startCopier starts a Worker whose start offset would skip the records of a new topic.
func (w *patternWorld) startCopier(name string) *testWorker {
	return w.startWorker(name, copyValues, startAtTheEnd)
}

// createIgnored creates a topic with a record in each partition, which must not be copied.
func (w *patternWorld) createIgnored(topic string, partitions int32) (values []string) {
	w.T.Helper()
	_, err := w.Admin().CreateTopic(w.Ctx(), partitions, 3, nil, topic)
	testutil.Must(w.T, err)
	return w.sendIgnored(topic, partitions)
}

func (w *patternWorld) sendIgnored(topic string, partitions int32) (values []string) {
	for partition := range partitions {
		w.sent++
		value := fmt.Sprint(topic, "/", partition, "#", w.sent)
		w.Send(topic, partition, "="+value)
		values = append(values, value)
	}
	return values
}

func (w *patternWorld) create(topic string, partitions int32) {
	w.expect(w.createIgnored(topic, partitions))
}

func (w *patternWorld) send(topic string, partitions int32) {
	w.expect(w.sendIgnored(topic, partitions))
}

func (w *patternWorld) expect(values []string) {
	for _, value := range values {
		w.want[value] = 1
	}
}

func (w *patternWorld) delete(topic string) {
	w.T.Helper()
	_, err := w.Admin().DeleteTopic(w.Ctx(), topic)
	testutil.Must(w.T, err)
}

func (w *patternWorld) wantCopiedAfter(d time.Duration) {
	w.T.Helper()
	time.Sleep(d)
	if got := kafkatest.Committed(w.T, w.Opts(w.Dial), "out"); !maps.Equal(got, w.want) {
		w.T.Fatalf("copied %v, want %v", got, w.want)
	}
}

func (w *patternWorld) group() kadm.DescribedGroup {
	w.T.Helper()
	groups, err := w.Admin().DescribeGroups(w.Ctx(), w.cfg.Group)
	testutil.Must(w.T, err)
	return groups[w.cfg.Group]
}

func TestStartOffsetAppliesOnlyToTheTopicsOfAPatternsFirstStart(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		w.createIgnored("db.old", 2)
		a := w.startCopier("a")
		w.create("db.early", 2) // The Worker has not joined yet.
		w.createIgnored("copy.db.orders", 1)
		w.wantCopiedAfter(discoveryTime)

		_, err := w.Admin().UpdatePartitions(w.Ctx(), 3, "db.early")
		testutil.Must(t, err)
		w.send("db.early", 3)
		w.send("db.old", 2)
		w.wantCopiedAfter(discoveryTime)
		if n := a.node.Heard("trouble"); n > 0 {
			t.Errorf("%d reports of trouble", n)
		}

		a.stop()
		w.create("db.stopped", 2)
		w.delete("db.old")
		w.create("db.old", 2)
		w.startCopier("b")
		w.wantCopiedAfter(discoveryTime)
	})
}

func TestPatternWithoutMatchesJoinsTheGroupAndWarns(t *testing.T) {
	withPattern(t, func(t *testing.T, w *patternWorld) {
		a := w.startCopier("a")
		w.Until("the Worker has joined", func() bool { return access.Of(a.Ownership()).MemberID() != "" })
		if n := a.node.Heard("should match a topic"); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
		if group := w.group(); len(group.Members) != 1 || len(group.JoinTopics()) > 0 {
			t.Errorf("the group has %d members and the topics %v, want one member without topics", len(group.Members), group.JoinTopics())
		}
		a.stop()
		w.create("db.first", 2)
		w.startCopier("b")
		w.wantCopiedAfter(discoveryTime)
	})
}

func TestDeploysBetweenListsAndPatternsSkipNoNewTopic(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		w.createIgnored("db.listed", 2)
		w.createIgnored("db.unlisted", 2)
		w.cfg.Topics, w.cfg.TopicPattern = []string{"db.listed"}, ""
		listing := w.startCopier("listing")
		time.Sleep(10 * time.Second)

		w.cfg.Topics, w.cfg.TopicPattern = nil, `db\..*`
		narrow := w.startCopier("narrow")
		w.send("db.listed", 2)
		w.create("db.new", 2)
		w.wantCopiedAfter(discoveryTime)
		listing.stop()
		narrow.stop()

		w.create("db.stopped", 2)
		w.createIgnored("shop.old", 2)
		w.cfg.TopicPattern = `(db|shop)\..*`
		wide := w.startCopier("wide")
		w.create("shop.new", 2)
		w.wantCopiedAfter(discoveryTime)
		wide.stop()

		w.create("db.last", 2)
		w.cfg.Topics, w.cfg.TopicPattern = []string{"db.last"}, ""
		w.startCopier("listing again")
		w.wantCopiedAfter(discoveryTime)
	})
}

func TestMembersThatSeeATopicAtDifferentTimesReadItOnce(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		w.startCopier("leader")
		time.Sleep(7 * time.Second)
		w.startCopier("b")
		frozen := w.startCopier("frozen")
		for i := range 3 { // Another member is the first to see each topic.
			w.create(fmt.Sprint("db.", i), 3)
			for range 7 {
				time.Sleep(2 * time.Second)
				w.send(fmt.Sprint("db.", i), 3)
			}
		}
		frozen.node.Link.Cut()
		w.create("db.frozen", 3)
		w.send("db.0", 3)
		w.wantCopiedAfter(discoveryTime)
		frozen.node.Link.Heal()
		w.send("db.frozen", 3)
		w.wantCopiedAfter(discoveryTime)
		w.wantNoIdleMember()
	})
}

func (w *patternWorld) wantNoIdleMember() {
	w.T.Helper()
	for _, member := range w.group().Members {
		if assigned, _ := member.Assigned.AsConsumer(); len(assigned.Topics) == 0 {
			w.T.Errorf("member %s has no partition", member.MemberID)
		}
	}
}

func TestDeletedTopicStopsNoOtherTopic(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		var lag groupLagHook
		var deleted atomic.Bool
		a := w.startWorker("a", func(c *kafka.WorkerConfig) {
			lag.attach(c)
			c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				for string(r.Value) == "slow" && !deleted.Load() { // Its commit then names a deleted topic.
					if err := retry.Sleep(ctx, 100*time.Millisecond); err != nil {
						return nil, err
					}
				}
				if string(r.Value) == "slow" {
					return nil, nil
				}
				return copyValue(ctx, r)
			}
		}, startAtTheEnd, withoutSessions)
		w.create("db.kept", 2)
		w.create("db.deleted", 3)
		w.wantCopiedAfter(discoveryTime)

		w.Send("db.deleted", 0, "=slow")
		time.Sleep(time.Second)
		w.delete("db.deleted")
		deleted.Store(true)
		for range 15 {
			w.send("db.kept", 2)
			w.wantCopiedAfter(2 * time.Second)
		}
		if e := lag.Load(); e.Err != nil || e.Stalled > 0 {
			t.Errorf("the group's lag is %+v", *e)
		}
		for _, change := range a.node.Transitions() {
			if strings.HasPrefix(change.Tenure.Resource(), "db.kept/") && change.To != ownership.Held {
				t.Errorf("%s became %v", change.Tenure.Resource(), change.To)
			}
		}
		w.wantForgotten(a, "db.deleted")

		w.create("db.deleted", 1)
		w.wantCopiedAfter(discoveryTime)
		w.delete("db.kept") // No listing sees that it is missing.
		w.create("db.kept", 1)
		w.wantCopiedAfter(discoveryTime)
		w.wantForgotten(a, "db.deleted/1")
	})
}

// wantForgotten checks that the Worker reports no further trouble, and no longer asks for a topic.
func (w *patternWorld) wantForgotten(worker *testWorker, topic string) {
	w.T.Helper()
	var requests atomic.Int32
	w.Cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if slices.ContainsFunc(req.(*kmsg.MetadataRequest).Topics, func(t kmsg.MetadataRequestTopic) bool { return t.Topic != nil && *t.Topic == topic }) {
			requests.Add(1)
		}
		return nil, nil, false
	})
	before := worker.node.Heard("trouble")
	time.Sleep(6 * time.Minute) // kgo renews its metadata every five minutes.
	if reports := worker.node.Heard("trouble") - before; reports > 0 || requests.Load() > 0 {
		w.T.Errorf("%d further reports, and %d requests for %s", reports, requests.Load(), topic)
	}
}

func TestBroadPatternLeavesOutOwnTopicsAndReportsOwnOutput(t *testing.T) {
	withPattern(t, func(t *testing.T, w *patternWorld) {
		w.cfg.TopicPattern = `.*`
		for _, topic := range []string{"dead", "g-checkpoints", "__vendor"} {
			w.createIgnored(topic, 1)
		}
		a := w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.DeadLetterTopic = "dead"
			c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				switch {
				case r.Topic != "work":
					return nil, nil
				case string(r.Value) == "bad":
					return nil, kafka.ErrBadRecord
				}
				return copyValue(ctx, r)
			}
		})
		w.Send("work", 0, "=bad")
		time.Sleep(discoveryTime)
		if topics := slices.Sorted(slices.Values(w.group().JoinTopics())); !slices.Equal(topics, []string{"out", "work"}) {
			t.Errorf("the Worker subscribes to %v", topics)
		}
		if n := a.node.Heard("its own output"); n > 0 {
			t.Errorf("%d reports for a dead letter", n)
		}
		w.send("work", 1)
		w.wantCopiedAfter(discoveryTime)
		if n := a.node.Heard("its own output, because topic out matches TopicPattern `.*`"); n != 1 {
			t.Errorf("%d reports of the loop, want 1", n)
		}
	})
}

func TestGroupLagIncludesNewTopics(t *testing.T) {
	withPattern(t, func(t *testing.T, w *patternWorld) {
		var lag groupLagHook
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			lag.attach(c)
			c.Work = func(ctx context.Context, _ *kafka.Partition) error { return retry.Sleep(ctx, time.Hour) }
		}, withoutSessions)
		w.create("db.new", 3)
		lag.wantAfterAMinute(t, 3, time.Minute)
		w.delete("db.new")
		lag.wantAfterAMinute(t, 0, 0)
	})
}

// The members start with different topics, so they agree on a partition's number only if that does not depend on the other topics.
func TestPartitionsOfAPatternLeaveASickWorker(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		var healthy atomic.Int32
		w.startCountingWorker("healthy", &healthy)
		w.create("db.b", 4)
		w.Until("the healthy worker runs", func() bool { return healthy.Load() == 4 })
		w.startWorker("sick", func(c *kafka.WorkerConfig) {
			c.Work = func(context.Context, *kafka.Partition) error { return errBadRecord }
		})
		w.Until("the sick worker has its share", func() bool { return healthy.Load() < 4 })
		w.create("db.a", 3)
		testutil.Until(t, time.Minute, "the healthy worker has all partitions", func() bool { return healthy.Load() == 7 })
	})
}

func TestDeletedTopicThatFailedEverywhereLeavesNoMemberSick(t *testing.T) {
	testutil.SkipIfShort(t)
	withPattern(t, func(t *testing.T, w *patternWorld) {
		for _, name := range []string{"a", "b"} {
			w.startWorker(name, func(c *kafka.WorkerConfig) {
				c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if r.Topic == "db.bad" {
						return nil, errBadRecord
					}
					return copyValue(ctx, r)
				}
			}, withoutSessions)
		}
		w.createIgnored("db.bad", 1)
		w.create("db.busy", 4)
		for range 24 { // The successes make the bad partition move.
			time.Sleep(5 * time.Second)
			w.send("db.busy", 4)
		}
		w.delete("db.bad")
		w.create("db.good", 4)
		w.wantCopiedAfter(discoveryTime)
		time.Sleep(5 * time.Minute)
		w.wantNoIdleMember()
		o, err := kafka.NewObserver(w.Ctx(), w.cfg, w.Opts(w.Dial)...)
		testutil.Must(t, err)
		defer o.Close(w.Ctx())
		if reports, _ := access.Of(o).SinkControl().Hints(w.Ctx(), slotgroup.ReportScope); len(reports) > 0 {
			t.Errorf("the members still report %v", reports)
		}
	})
}

func TestReaderOfAPatternFails(t *testing.T) {
	withPattern(t, func(t *testing.T, w *patternWorld) {
		reader := w.startCopier("a").Reader(kgo.StickyKeyPartitioner(nil))
		kafkatest.WantFaults(t, reader.Do(w.Ctx(), 0, nil), "StateTopic")
	})
}

func TestInvalidPatternsAreRefused(t *testing.T) {
	noNetwork := kgo.Dialer(new(kfake.VirtualNetwork).DialContext)
	valid := kafka.WorkerConfig{Config: kafka.Config{Group: "g", Owner: "o", TopicPattern: `db\..*`}, Handle: copyValue}
	for want, change := range map[string]func(*kafka.WorkerConfig){
		"must be a regular expression":            func(c *kafka.WorkerConfig) { c.TopicPattern = "*" },
		"unexpected )":                            func(c *kafka.WorkerConfig) { c.TopicPattern = "a)|(b" },
		"must have at most":                       func(c *kafka.WorkerConfig) { c.TopicPattern = strings.Repeat("a", 1<<20) },
		"must be empty if Topics or Slots is set": func(c *kafka.WorkerConfig) { c.Topics = []string{"work"} },
		"must be empty with StateTopic":           func(c *kafka.WorkerConfig) { c.StateTopic = "state" },
		"CoPartitioned, whose topics":             func(c *kafka.WorkerConfig) { c.CoPartitioned = true },
	} {
		cfg := valid
		change(&cfg)
		_, err := kafka.NewWorker(t.Context(), cfg, noNetwork)
		kafkatest.WantFaults(t, err, want)
	}
	const onlyWorkers = "must be empty except for NewWorker and the sinks"
	_, err := kafka.New(t.Context(), valid.Config, noNetwork)
	kafkatest.WantFaults(t, err, onlyWorkers)
	_, err = kafka.Open(t.Context(), valid.Config, noNetwork)
	kafkatest.WantFaults(t, err, onlyWorkers)
	_, err = kafka.Shards(valid.Config, noNetwork)
	kafkatest.WantFaults(t, err, onlyWorkers)
}
