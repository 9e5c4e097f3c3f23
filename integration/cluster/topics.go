package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// DeleteTopic deletes a topic, and waits until no seed broker in opts lists it.
//
// A test that recreates a topic needs this wait. Kafka confirms a deletion and a creation before the brokers have applied
// them, so a new client can still get the old topic's ID. A kgo producer keeps that ID, and fails with UNKNOWN_TOPIC_ID.
func DeleteTopic(t testing.TB, topic string, opts ...kgo.Opt) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(opts...)
	testutil.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteTopic(ctx, topic)
	testutil.Must(t, err)
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	for _, broker := range client.SeedBrokers() {
		testutil.Until(t, time.Minute, "the topic is gone", func() bool {
			response, err := request.RequestWith(ctx, broker)
			return err == nil && len(response.Topics[0].Partitions) == 0
		})
	}
}
