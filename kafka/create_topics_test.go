package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

func TestCreateClaimsTopic(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := fakeBrokers(t, 3)
		ctx := testContext(t)
		// Processes that start at once.
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if err := CreateClaimsTopic(ctx, validConfig(), opts...); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		a := admin(t, opts)
		detail, _, err := kclient.DescribeTopic(ctx, a, "payments-claims")
		if err != nil || len(detail.Partitions) != 1 || len(detail.Partitions[0].Replicas) != 3 {
			t.Fatalf("%+v, %v", detail, err)
		}
		configs, err := a.DescribeTopicConfigs(ctx, "payments-claims")
		if err != nil {
			t.Fatal(err)
		}
		is := kclient.ConfigValues(configs[0].Configs)
		if is[kclient.CleanupPolicy] != "compact" || is[minInSync] != "2" || is[uncleanEnabled] != "false" {
			t.Errorf("created with %v", is)
		}
		if err := check(ctx, validConfig(), opts...); err != nil {
			t.Error(err)
		}
		for replicas := 1; replicas <= 2; replicas++ { // what it creates it accepts
			cfg := validConfig()
			cfg.ClaimsTopic, cfg.Replicas, cfg.AllowSingleReplica = fmt.Sprint("claims-", replicas), replicas, true
			if err := CreateClaimsTopic(ctx, cfg, opts...); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestCreateWithLostAnswer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.RequestTimedOut})
		if err := CreateClaimsTopic(testContext(t), validConfig(), opts...); err != nil {
			t.Error(err)
		}
	})
}

// Brokers hear of a topic one after the other.
func TestCreateWhereABrokerLags(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.UnknownTopicOrPartition, Count: 2})
		if err := CreateClaimsTopic(testContext(t), validConfig(), opts...); err != nil {
			t.Error(err)
		}
	})
}

func TestEveryBrokerKnowsACreatedTopic(t *testing.T) {
	cfg := Config{Group: "new", Slots: 2}
	for topic, create := range map[string]func(context.Context, Config, ...kgo.Opt) error{"new-claims": CreateClaimsTopic, "new-slots": CreateSlotsTopic} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			learned := time.Now().Add(time.Minute)
			w.Cluster.Fault(kfake.Fault{
				Keys: []kmsg.Key{kmsg.Metadata}, Nodes: []int32{2}, Topic: topic, Err: kerr.UnknownTopicOrPartition, Count: -1,
				When: func(kmsg.Request) bool { return time.Now().Before(learned) },
			})
			testutil.Must(t, create(w.Ctx(), cfg, w.Opts(w.Dial)...))
			if early := time.Until(learned); early > 0 {
				t.Errorf("the creation of %s returned %v before a broker knew it", topic, early)
			}
		})
	}
}

func TestNoPermission(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		h := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		err := CreateClaimsTopic(testContext(t), validConfig(), opts...)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) || !strings.Contains(err.Error(), "grant the ACL") {
			t.Errorf("%v", err)
		}
		h.Remove()
	})
}

func TestTooFewBrokers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 1)
		// kfake creates it all the same; brokers do not.
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.InvalidReplicationFactor, Count: -1})
		kafkatest.WantFaults(t, CreateClaimsTopic(testContext(t), validConfig(), opts...), "Replicas is 3: it must be at most the number of brokers; "+
			"add brokers, or, for development, leave Replicas 0 and set AllowSingleReplica in the Config of every process")
	})
}

// Kafka 4.1 rejects a request for 10,000 partitions in the same way.
func TestCreateLargestSlotsTopic(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.PolicyViolation, Count: -1, When: func(r kmsg.Request) bool {
			return r.(*kmsg.CreateTopicsRequest).Topics[0].NumPartitions >= 10_000
		}})
		if err := CreateSlotsTopic(testContext(t), Config{Group: "g", Slots: maxSlots}, opts...); err != nil {
			t.Error(err)
		}
	})
}
