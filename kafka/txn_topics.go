package kafka

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// topicBook knows the partitions of topics, and who leads them.
type topicBook struct {
	cl *kgo.Client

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

// pages returns what is known of the topics, and asks where that is too old. Errors
// are those of topics that cannot be written to, all of them.
func (b *topicBook) pages(ctx context.Context, topics map[string]time.Duration) (map[string]*topicPage, []error) {
	found := make(map[string]*topicPage, len(topics))
	req := kmsg.NewPtrMetadataRequest()
	now := time.Now()
	b.mu.Lock()
	for topic, age := range topics {
		if p := b.topics[topic]; p != nil && now.Sub(p.asked) < age {
			found[topic] = p
			continue
		}
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(topic)
		req.Topics = append(req.Topics, t)
	}
	b.mu.Unlock()
	if len(req.Topics) == 0 {
		return found, nil
	}
	resp, err := req.RequestWith(ctx, b.cl)
	if err != nil {
		return found, []error{fmt.Errorf("asking for topics: %w", err)}
	}
	var faults []error
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		switch kerr.ErrorForCode(t.ErrorCode) {
		case nil:
		case kerr.UnknownTopicOrPartition:
			faults = append(faults, ownership.Invalid("topic", fmt.Sprintf("%.60q", *t.Topic), "must be there", "create it"))
			continue
		default:
			faults = append(faults, &answerError{op: "asking for a topic", kerr: kerr.TypedErrorForCode(t.ErrorCode), topic: *t.Topic, partition: -1})
			continue
		}
		p := &topicPage{leaders: make([]int32, len(t.Partitions)), asked: now}
		for i := range p.leaders {
			p.leaders[i] = -1
		}
		for _, x := range t.Partitions {
			if int(x.Partition) < len(p.leaders) {
				p.leaders[x.Partition] = x.Leader
			}
		}
		b.topics[*t.Topic], found[*t.Topic] = p, p
	}
	return found, faults
}

// leader returns who leads a partition, asked for anew if that is older than age.
func (b *topicBook) leader(ctx context.Context, at topicPartition, age time.Duration) (int32, error) {
	pages, faults := b.pages(ctx, map[string]time.Duration{at.topic: age})
	if len(faults) > 0 {
		return -1, faults[0]
	}
	p := pages[at.topic]
	if p == nil || int(at.partition) >= len(p.leaders) {
		return -1, &answerError{op: "looking for the leader", kerr: kerr.UnknownTopicOrPartition, topic: at.topic, partition: at.partition}
	}
	if p.leaders[at.partition] < 0 {
		return -1, &answerError{op: "looking for the leader", kerr: kerr.LeaderNotAvailable, topic: at.topic, partition: at.partition}
	}
	return p.leaders[at.partition], nil
}
