package kclient

import (
	"context"
	"encoding/hex"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/ownership"
)

// DescribeTopic returns a topic's metadata and its id in hex. A missing topic is
// kerr.UnknownTopicOrPartition.
func DescribeTopic(ctx context.Context, admin *kadm.Client, topic string) (detail kadm.TopicDetail, id string, err error) {
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err == nil {
		detail = topics[topic]
		err = detail.Err
		if err == nil && len(detail.Partitions) == 0 {
			err = kerr.UnknownTopicOrPartition
		}
	}
	if err != nil {
		return detail, "", fmt.Errorf("describing topic %s: %w", topic, WithACL(err, "Describe or Read on topic "+topic))
	}
	return detail, hex.EncodeToString(detail.ID[:]), nil
}

// PropagationTimeout limits the wait for a new topic. A broker creates topics in order, so a small one can wait for thousands
// of other partitions.
const PropagationTimeout = 2 * time.Minute

// AwaitPropagation waits until no broker reports a new topic as missing, because the next client may ask any of them. It
// skips a broker whose connection fails, and gives up after PropagationTimeout.
func AwaitPropagation(ctx context.Context, timeout time.Duration, opts []kgo.Opt, topic string, hooks ownership.Hooks) {
	ctx, cancel := context.WithTimeout(ctx, PropagationTimeout)
	defer cancel()
	cl, err := New(timeout, opts)
	if err != nil {
		return
	}
	defer cl.Close()
	brokers, _ := kadm.NewClient(cl).ListBrokers(ctx)
	wait := hookutil.BeginWait(hooks, topic, timeout)
	var all sync.WaitGroup
	for _, broker := range brokers {
		all.Go(func() {
			for ctx.Err() == nil && reportsMissing(ctx, cl.Broker(int(broker.NodeID)), topic) {
				wait.Continue(fmt.Errorf("waiting at most %v for broker %d to learn of the new topic %s", PropagationTimeout, broker.NodeID, topic))
				_ = retry.Sleep(ctx, 50*time.Millisecond)
			}
		})
	}
	all.Wait()
	wait.End(ctx.Err())
}

func reportsMissing(ctx context.Context, broker *kgo.Broker, topic string) bool {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	resp, err := req.RequestWith(ctx, broker)
	return err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code
}

// CheckTopicName returns an error about field if brokers would reject the name.
func CheckTopicName(field, name string) error {
	if kafkaname.IsTopic(name) {
		return nil
	}
	return ownership.Invalid(field, fmt.Sprintf("%.70s", fmt.Sprintf("%.60q", name)),
		"must be 1 to 249 letters, digits, dots, underscores and hyphens, and not . or ..", "name a topic")
}
