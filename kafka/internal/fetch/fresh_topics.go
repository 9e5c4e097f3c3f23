package fetch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
)

// freshTopics lets the callers of TopicsSince share requests.
type freshTopics struct {
	mu     ctxutil.Mutex
	sent   time.Time
	topics map[string]Topic
}

// TopicsSince describes the input topics and Config.StateTopic, with a request that was sent after t. A missing topic has no
// partitions. TopicsSince retries transient errors until ctx ends.
func (f *Fetcher) TopicsSince(ctx context.Context, t time.Time) (map[string]Topic, error) {
	if err := f.fresh.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer f.fresh.mu.Unlock()
	if f.fresh.sent.After(t) {
		return f.fresh.topics, nil
	}
	names := slices.Clone(f.Topics())
	if f.stateTopic != "" {
		names = append(names, f.stateTopic)
	}
	return retryTransient(ctx, "describing the topics", func() (map[string]Topic, error) {
		sent := time.Now()
		topics, err := f.describeAll(ctx, f.topicAuthority(), names)
		if err != nil {
			return nil, err
		}
		f.fresh.sent = sent
		f.fresh.topics = topics
		return topics, nil
	})
}

// describeAll is describe, but fails if a topic has any other error than that it is missing.
func (f *Fetcher) describeAll(ctx context.Context, broker kmsg.Requestor, names []string) (map[string]Topic, error) {
	topics := f.describe(ctx, broker, names...)
	for _, topic := range topics {
		if topic.err != nil && !errors.Is(topic.err, kerr.UnknownTopicOrPartition) {
			return nil, topic.err
		}
	}
	return topics, nil
}
