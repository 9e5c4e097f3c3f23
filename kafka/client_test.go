package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// onEmptyCluster runs a test in virtual time, on brokers that have no topic but create one on request.
func onEmptyCluster(t *testing.T, brokers int, test func(t *testing.T, c *kfake.Cluster, opts []kgo.Opt)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		c, err := kfake.NewCluster(kfake.Ports([]int{9001, 9002, 9003}[:brokers]...), kfake.ListenFn(network.Listen), kfake.AllowAutoTopicCreation())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		test(t, c, []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()})
	})
}

func openClient(t *testing.T, cfg Config, opts []kgo.Opt) *Client {
	t.Helper()
	c, err := Open(t.Context(), cfg, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func wantTopics(t *testing.T, opts []kgo.Opt, want ...string) {
	t.Helper()
	topics, err := admin(t, opts).ListTopics(t.Context())
	if err != nil || !slices.Equal(topics.Names(), want) {
		t.Errorf("the topics are %v, %v; want %v", topics.Names(), err, want)
	}
}

func TestOpenFitsReplicasToTheCluster(t *testing.T) {
	for brokers, want := range map[int]int{1: 1, 2: 1, 3: 3} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			onEmptyCluster(t, brokers, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
				c := openClient(t, Config{Group: "g", Slots: 4, Owner: "a", AllowSingleReplica: true}, opts)
				if err := c.CreateTopic(t.Context(), "out", 2); err != nil {
					t.Fatal(err)
				}
				for _, topic := range []string{"g-claims", "g-slots", "out"} {
					detail, _, err := kclient.DescribeTopic(t.Context(), admin(t, opts), topic)
					if err != nil || len(detail.Partitions[0].Replicas) != want {
						t.Errorf("%s has the replicas %v, %v; want %d", topic, detail.Partitions[0].Replicas, err, want)
					}
				}
			})
		})
	}
}

func TestRefusedOpenCreatesNothing(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		for want, cfg := range map[string]Config{
			"set AllowSingleReplica":  {Group: "g", Owner: "a"},
			"Owner":                   {Group: "g", AllowSingleReplica: true},
			"topic orders is missing": {Group: "g", Owner: "a", Topics: []string{"orders"}, AllowSingleReplica: true},
		} {
			c, err := Open(t.Context(), cfg, opts...)
			kafkatest.WantFaults(t, err, want)
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		wantTopics(t, opts)
	})
}

func TestProcessesOpenAtOnce(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		var all sync.WaitGroup
		for i := range 5 {
			all.Go(func() {
				c, err := Open(t.Context(), Config{Group: "g", Owner: fmt.Sprint("p", i)}, opts...)
				if err := errors.Join(err, c.Close(t.Context())); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		wantTopics(t, opts, "g-claims")
	})
}

func TestOpenCreatesNoTopicTwice(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		cfg := Config{Group: "g", Slots: 2, Owner: "a"}
		openClient(t, cfg, opts)
		brokers.ControlKey(kmsg.CreateTopics.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			t.Error("Open asked to create an existing topic")
			return nil, kerr.RequestTimedOut, true
		})
		openClient(t, cfg, opts)
	})
}

func TestAutoCreationIsNotUsedForOwnTopics(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		creating := append(slices.Clone(opts), kgo.AllowAutoTopicCreation())
		cfg := Config{Group: "g", Slots: 2, Owner: "a"}
		kafkatest.WantFaults(t, check(t.Context(), cfg, creating...), "topic g-claims is missing", "topic g-slots is missing")
		wantTopics(t, opts)
		openClient(t, cfg, creating) // It checks the settings of both topics.
	})
}

func TestWorkCommitsWhileTheClientCloses(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		c := openClient(t, Config{Group: "g", Owner: "a"}, opts)
		if err := c.CreateTopic(t.Context(), "out", 1); err != nil {
			t.Fatal(err)
		}
		leading := make(chan struct{})
		var verdict fence.Verdict
		var all sync.WaitGroup
		all.Go(func() {
			_ = ownership.Run(t.Context(), c, "leader", func(ctx context.Context, tenure *ownership.Tenure) error {
				w, err := c.TakeOver(ctx, tenure)
				close(leading)
				if err != nil {
					return err
				}
				<-ctx.Done()
				impatient, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_ = c.Close(impatient) // A second call that gives up must leave the Fence open.
				verdict, err = w.Write(tenure.CommitContext(), &kgo.Record{Topic: "out"})
				return err
			})
		})
		<-leading
		err := c.Close(t.Context())
		all.Wait()
		if err != nil || verdict != fence.Accepted {
			t.Errorf("Close returned %v, and the last write was %v", err, verdict)
		}
	})
}

func TestCreateTopicRefusesBadInput(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		c := openClient(t, Config{Group: "g", Owner: "a"}, opts)
		kafkatest.WantFaults(t, c.CreateTopic(t.Context(), "a b", 0), `topic is "a b"`, "partitions is 0")
	})
}

func TestOpenRecreatesATopicThatIsDeletedMeanwhile(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		brokers.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName != "g-claims" {
				return nil, nil, false
			}
			brokers.DropControl()
			brokers.SleepControl(func() {
				if _, err := admin(t, opts).DeleteTopic(t.Context(), "g-claims"); err != nil {
					t.Error(err)
				}
			})
			return nil, nil, false
		})
		openClient(t, Config{Group: "g", Owner: "a"}, opts)
	})
}

func TestOpenExplainsTheBrokersRefusals(t *testing.T) {
	for key, fault := range map[kmsg.Key]struct {
		err  *kerr.Error
		want string
	}{
		kmsg.FindCoordinator: {kerr.CoordinatorNotAvailable, "offsets.topic.replication.factor"},
		kmsg.CreateTopics:    {kerr.InvalidTopicException, "must be a name that the brokers accept"},
	} {
		onEmptyCluster(t, 1, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
			brokers.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: fault.err, Count: -1})
			_, err := Open(t.Context(), Config{Group: "g", Owner: "a", AllowSingleReplica: true}, opts...)
			if err == nil || !strings.Contains(err.Error(), fault.want) {
				t.Errorf("got %v, want %q", err, fault.want)
			}
		})
	}
}

func TestTimeoutOfOpenKeepsAnEarlierRefusal(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		began := time.Now()
		brokers.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.CoordinatorNotAvailable, Count: -1})
		brokers.ControlKey(kmsg.FindCoordinator.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			brokers.KeepControl()
			return nil, nil, time.Since(began) > 10*time.Second // The broker stops answering.
		})
		_, err := Open(t.Context(), Config{Group: "g", Owner: "a", AllowSingleReplica: true}, opts...)
		if err == nil || !strings.Contains(err.Error(), "offsets.topic.replication.factor") {
			t.Errorf("got %v, want the remedy for a missing coordinator", err)
		}
	})
}
