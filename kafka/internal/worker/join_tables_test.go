package worker_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// tableWorld has the events "work" and the compacted table "xtra".
type tableWorld struct {
	*world
	warnings atomic.Int32
}

// withTable starts with two rows, an event for each, and a later update of the row b, whose first version is compacted away.
func withTable(t *testing.T, test func(t *testing.T, w *tableWorld)) {
	withState(t, 1, func(t *testing.T, base *world) {
		w := &tableWorld{world: base}
		w.configureTable(kclient.CleanupPolicy, "compact")
		w.Send("xtra", 0, "a=1 b=1")
		w.Send("work", 0, "a= b=")
		w.Send("xtra", 0, "b=2")
		w.Send("xtra", 0, "c=1")
		w.Cluster.Compact()
		test(t, w)
	})
}

func (w *tableWorld) configureTable(name, value string) {
	altered, err := w.Admin().AlterTopicConfigs(w.Ctx(), []kadm.AlterConfig{{Name: name, Value: &value}}, "xtra")
	testutil.Must(w.T, err)
	testutil.Must(w.T, altered[0].Err)
}

func (w *tableWorld) OnTrouble(e ownership.TroubleEvent) {
	if e.Kind == ownership.TroubleConfig && e.Resource == "work/0" {
		w.warnings.Add(1)
	}
}

func (w *tableWorld) wantWarnings(want int32) {
	w.T.Helper()
	if got := w.warnings.Swap(0); got != want {
		w.T.Errorf("there are %d warnings, want %d", got, want)
	}
}

// deploy starts a worker that looks up the row of each event, and lets it catch up.
func (w *tableWorld) deploy(topics []string, opts ...kgo.Opt) *testWorker {
	defer time.Sleep(time.Minute)
	return w.startWorker("a", func(c *kafka.WorkerConfig) {
		c.Topics = topics
		c.CoPartitioned = true
		c.StateTopic = c.Group + "-state"
		c.Hooks = append(c.Hooks, w)
		c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Topic == "work" {
				return kafkatest.Text(string(r.Key) + "=" + string(kafka.StateOf(ctx).Get(r.Key))), nil
			}
			kafka.StateOf(ctx).Put(r.Key, r.Value)
			return nil, nil
		}
	}, opts...)
}

var (
	onlyEvents     = []string{"work"}
	onlyTable      = []string{"xtra"}
	eventsAndTable = []string{"work", "xtra"}
	startAtTheEnd  = kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd())
)

func TestTableThatIsLoadedFirstHasAllRows(t *testing.T) {
	for want, opts := range map[string][]kgo.Opt{"a=1 b=2 c=1": nil, "c=1": {startAtTheEnd}} {
		withTable(t, func(t *testing.T, w *tableWorld) {
			w.deploy(onlyTable).stop()
			w.Send("xtra", 0, "d=1")
			w.deploy(eventsAndTable, opts...)
			w.Send("work", 0, "c=")
			w.wantOutput(want)
			w.wantWarnings(0)
		})
	}
}

func TestBacklogThatMissesRowsIsReportedAndRepeated(t *testing.T) {
	testutil.SkipIfShort(t)
	withTable(t, func(t *testing.T, w *tableWorld) {
		first := w.deploy(eventsAndTable)
		first.awaitReport("use a new Group and StateTopic, and first run with only the table")
		w.wantOutput("a=1 b=")
		w.wantWarnings(1)
		first.stop()

		w.cfg.Group = "g2"
		w.cfg.ClaimsTopic = ""
		testutil.Must(t, kafka.CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
		w.deploy(onlyTable).stop()
		w.deploy(eventsAndTable)
		w.wantOutput("a=1 b= a=1 b=2")
		w.wantWarnings(0)
	})
}

func TestTableThatStartsAtItsEndIsReportedAndLoaded(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, added := range []bool{false, true} {
		withTable(t, func(t *testing.T, w *tableWorld) {
			if added {
				w.deploy(onlyEvents, startAtTheEnd).stop()
			}
			worker := w.deploy(eventsAndTable, startAtTheEnd)
			worker.awaitReport("tenure sink seek --start g xtra")
			w.Send("work", 0, "a=")
			w.wantOutput("a=")

			o := w.operator().of("xtra/0")
			status := o.await("the table has a position", func(s *sinkctl.Status) bool { return s.Position != nil })
			o.wantOutcome(o.send(sinkctl.Seek, status, 0), sinkctl.Applied)
			w.Send("work", 0, "a= b=")
			w.wantOutput("a= a=1 b=2")
			worker.stop()
			w.deploy(eventsAndTable, startAtTheEnd)
			w.wantWarnings(1)
		})
	}
}

func TestAddedTableIsReportedOnlyIfTheBacklogCanMissRows(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, c := range map[string]struct {
		setting, value, update string
		warnings               int32
	}{
		"older rows":     {kclient.CleanupPolicy, "compact", "", 0},
		"a newer row":    {kclient.CleanupPolicy, "compact", "b=3", 1},
		"no compaction":  {kclient.CleanupPolicy, "delete", "b=3", 0},
		"compaction lag": {"min.compaction.lag.ms", "3600000", "b=3", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withTable(t, func(t *testing.T, w *tableWorld) {
				w.configureTable(c.setting, c.value)
				w.deploy(onlyEvents).stop()
				w.Send("work", 0, "b=")
				w.Send("xtra", 0, c.update)
				worker := w.deploy(eventsAndTable)
				w.wantOutput("a= b= b=2")
				w.wantWarnings(c.warnings)
				if worker.node.Heard("new Group") > 0 {
					t.Error("the remedy would lose the state of a running service")
				}
			})
		})
	}
}

func TestJoinWithoutStateReportsItsFirstStartOnly(t *testing.T) {
	withTable(t, func(t *testing.T, w *tableWorld) {
		for _, want := range []int32{1, 0} {
			worker := w.startWorker("a", func(c *kafka.WorkerConfig) {
				joined(c)
				c.Hooks = append(c.Hooks, w)
				c.Handle = func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
			}, startAtTheEnd)
			time.Sleep(time.Minute)
			worker.stop()
			w.wantWarnings(want)
		}
	})
}

func TestJoinNeedsNoDescribeConfigsOnItsInputs(t *testing.T) {
	withTable(t, func(t *testing.T, w *tableWorld) {
		w.Cluster.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			asked := r.(*kmsg.DescribeConfigsRequest).Resources[0]
			resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{
				{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: kerr.TopicAuthorizationFailed.Code},
			}
			return resp, nil, slices.Contains(eventsAndTable, asked.ResourceName)
		})
		w.deploy(eventsAndTable)
		w.wantOutput("a=1 b=")
		w.wantWarnings(0)
	})
}

func TestReplacingAJoinedTopicTakesTwoDeploys(t *testing.T) {
	testutil.SkipIfShort(t)
	withTable(t, func(t *testing.T, w *tableWorld) {
		created, err := w.Admin().CreateTopics(w.Ctx(), 1, 1, nil, "xtra2")
		testutil.Must(t, errors.Join(err, created.Error()))
		w.deploy(onlyTable).stop()
		w.deploy(eventsAndTable).stop()
		w.Send("xtra2", 0, "b=3")
		replaced := []string{"work", "xtra2"}
		atOnce := w.deploy(replaced)
		w.operator().awaitChange(sinkctl.StateMismatch)
		atOnce.stop()

		w.deploy([]string{"work", "xtra", "xtra2"}).stop()
		w.deploy(replaced)
		w.Send("work", 0, "a= b=")
		w.wantOutput("a=1 b=2 a=1 b=3")
	})
}
