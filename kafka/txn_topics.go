package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// topicBook knows the partitions of topics, and who leads them.
type topicBook struct {
	cl      *kgo.Client
	timeout time.Duration

	mu     sync.Mutex
	topics map[string]*topicPage
}

type topicPage struct {
	leaders []int32 // by partition; -1: none now
	asked   time.Time
}

const (
	topicAge    = 10 * time.Second       // until partitions that were added are seen
	topicMinAge = 100 * time.Millisecond // between two questions about one topic
)

// leaders returns the leader of each partition of a topic, or -1 for none, from metadata at most maxAge old.
func (b *topicBook) leaders(ctx context.Context, topic string, maxAge time.Duration) ([]int32, error) {
	now := time.Now()
	b.mu.Lock()
	cached := b.topics[topic]
	b.mu.Unlock()
	if cached != nil && now.Sub(cached.asked) < maxAge {
		return cached.leaders, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, b.cl)
	op := fmt.Sprintf("Metadata of %.60q", topic)
	if err != nil || len(resp.Topics) != 1 {
		return nil, opError(op, cmp.Or(err, errNotNamed))
	}
	t := resp.Topics[0]
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, ownership.Invalid("topic", fmt.Sprintf("%.60q", topic), "must exist", "create it")
	}
	if t.ErrorCode != 0 || len(t.Partitions) == 0 {
		return nil, checkCode(op, cmp.Or(t.ErrorCode, kerr.LeaderNotAvailable.Code))
	}
	leaders := slices.Repeat([]int32{-1}, len(t.Partitions))
	for _, p := range t.Partitions {
		if int(p.Partition) < len(leaders) {
			leaders[p.Partition] = p.Leader
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.topics[topic] = &topicPage{leaders, now}
	return leaders, nil
}

// leader returns who leads a partition, asked for anew if that is older than age.
func (b *topicBook) leader(ctx context.Context, at topicPartition, age time.Duration) (int32, error) {
	leaders, err := b.leaders(ctx, at.topic, age)
	if err != nil {
		return -1, err
	}
	if int(at.partition) >= len(leaders) {
		return -1, &answerError{op: "looking for the leader", kerr: kerr.UnknownTopicOrPartition, topic: at.topic, partition: at.partition}
	}
	if leaders[at.partition] < 0 {
		return -1, &answerError{op: "looking for the leader", kerr: kerr.LeaderNotAvailable, topic: at.topic, partition: at.partition}
	}
	return leaders[at.partition], nil
}
