package fetch

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// A deposed leader reports an old end, while its successor takes records. Timers and joins would take the partition for idle. So an end
// counts only if it comes from a leader epoch that was still current when the request was sent, or later. The epochs come from a
// proven coordinator, because the deposed broker can have been the coordinator too.

// currentEpochs lets the callers of leaderEpochsSince share requests.
type currentEpochs struct {
	mu     ctxutil.Mutex
	began  time.Time
	topics map[string]Topic
}

// leaderEpochsSince describes the input topics, with leader epochs that were current at t or later. A missing topic's entry has an error.
// It retries transient errors for a while.
func (f *Fetcher) leaderEpochsSince(ctx context.Context, t time.Time) (map[string]Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(f.client.Timeout))
	defer cancel()
	if err := f.current.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer f.current.mu.Unlock()
	if !f.current.began.Before(t) {
		return f.current.topics, nil
	}
	return retryTransient(ctx, "reading the leader epochs", func() (map[string]Topic, error) {
		began := time.Now()
		coordinator, err := f.client.ProvenCoordinator(ctx)
		if err != nil {
			return nil, err
		}
		topics, err := f.describeAll(ctx, coordinator, f.Topics())
		if err != nil {
			return nil, err
		}
		f.current.began = began
		f.current.topics = topics
		return topics, nil
	})
}

// epochIn returns the partition's leader epoch in a description of the topics.
func (s *Stream) epochIn(topics map[string]Topic) (int32, error) {
	topic := topics[s.cfg.Partition.Topic]
	if topic.err != nil {
		return 0, topic.err
	}
	epoch, found := topic.leaderEpochs[s.cfg.Partition.Partition]
	if !found {
		return 0, fmt.Errorf("the coordinator's metadata lacks %s", s.cfg.Name)
	}
	return epoch, nil
}

// epochSince returns a leader epoch of the partition that was current at t or later.
func (s *Stream) epochSince(ctx context.Context, t time.Time) (int32, error) {
	topics, err := s.f.leaderEpochsSince(ctx, t)
	if err != nil {
		return 0, err
	}
	return s.epochIn(topics)
}

// endSince returns an end of the partition that includes all records which it had at t.
func (s *Stream) endSince(ctx context.Context, t time.Time, isolation int8) (int64, error) {
	epoch, err := s.epochSince(ctx, t)
	if err != nil {
		return 0, err
	}
	return s.f.client.ListOffset(ctx, s.cfg.Partition, epoch, -1, isolation)
}
