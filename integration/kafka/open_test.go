//go:build linux

package kafka_test

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// A broker that is down for a moment must not leave a topic with one replica for good.
func TestOpenWhileABrokerIsDown(t *testing.T) {
	cluster.FullOnly(t)
	b := newBed(t, 1)
	b.cluster.StartedOnly(t, "kills a broker")
	testutil.Must(t, b.cluster.Node(2).Kill())
	testutil.Until(t, time.Minute, "the broker is no longer listed", func() bool {
		brokers, err := b.connect(t).ListBrokers(minute(t))
		return err == nil && len(brokers) == 2
	})
	cfg := kafka.Config{Group: unique("degraded"), Owner: "owner", AllowSingleReplica: true}
	client, err := kafka.Open(minute(t), cfg, b.opts...)
	testutil.Must(t, err)
	defer client.Close(minute(t))
	output := unique("output")
	testutil.Must(t, client.CreateTopic(minute(t), output, 1))
	for _, topic := range []string{cfg.Group + "-claims", output} {
		testutil.Until(t, time.Minute, topic+" has three replicas", func() bool {
			topics, err := b.connect(t).ListTopics(minute(t), topic)
			return err == nil && len(topics[topic].Partitions[0].Replicas) == 3
		})
	}
}
