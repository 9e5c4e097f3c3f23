package txnclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Replicas describes the replicas of a partition. It changes when the cluster has replaced a failed broker.
type Replicas struct {
	Leader int32 // -1 if there is none.
	InSync int
}

// cachedTopic lets concurrent callers share one Metadata request and its result.
type cachedTopic struct {
	latest   atomic.Pointer[topicMetadata]
	fetching ctxutil.Mutex // Held during a request. Guards the fields below.
	failure  error
	failures atomic.Int64 // Callers may read it without the lock.
}

type topicMetadata struct {
	partitions []Replicas
	fetched    time.Time // When it arrived. With the send time, a long round trip would cost a request for each partition.
}

func (t *cachedTopic) newerThan(oldest time.Time) []Replicas {
	if latest := t.latest.Load(); latest != nil && latest.fetched.After(oldest) {
		return latest.partitions
	}
	return nil
}

// Limits on the age of cached metadata. kgo has a cache too, but copies every partition on each lookup.
const (
	MetadataMaxAge = 10 * time.Second       // Normally. It bounds how late added partitions are used.
	MetadataMinAge = 100 * time.Millisecond // After an error.
)

// Partitions returns the replicas of each partition of a topic, from metadata at most maxAge old.
func (c *Client) Partitions(ctx context.Context, topic string, maxAge time.Duration) ([]Replicas, error) {
	entry, found := c.topics.Load(topic)
	if !found {
		entry, _ = c.topics.LoadOrStore(topic, &cachedTopic{fetching: make(ctxutil.Mutex, 1)})
	}
	cached := entry.(*cachedTopic)
	oldest := time.Now().Add(-maxAge)
	if partitions := cached.newerThan(oldest); partitions != nil {
		return partitions, nil
	}
	earlierFailures := cached.failures.Load()
	if err := cached.fetching.Lock(ctx); err != nil {
		return nil, WrapError("Metadata", err)
	}
	defer cached.fetching.Unlock()
	if partitions := cached.newerThan(oldest); partitions != nil {
		return partitions, nil
	}
	if cached.failures.Load() > earlierFailures {
		return nil, cached.failure
	}
	partitions, err := c.fetchPartitions(ctx, topic)
	if err == nil {
		cached.latest.Store(&topicMetadata{partitions, time.Now()})
		return partitions, nil
	}
	if ctx.Err() == nil { // Otherwise err describes only this caller.
		cached.failure = err
		cached.failures.Add(1)
	}
	if cached.latest.Load() == nil { // A user's records can name any number of missing topics.
		c.topics.CompareAndDelete(topic, cached)
	}
	return nil, err
}

func (c *Client) fetchPartitions(ctx context.Context, topic string) ([]Replicas, error) {
	resp, err := request[*kmsg.MetadataResponse](ctx, c.Kgo, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	op := fmt.Sprintf("Metadata of %.60q", topic)
	if err != nil || len(resp.Topics) != 1 {
		return nil, cmp.Or(err, errIncomplete)
	}
	t := resp.Topics[0]
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		err := ownership.Invalid("topic", fmt.Sprintf("%.60q", topic), "must exist", "create it")
		if c.History.Existed(topic, 0) {
			return nil, ownership.Recoverable(err)
		}
		return nil, err
	}
	if t.ErrorCode != 0 || len(t.Partitions) == 0 {
		return nil, CodeError(op, cmp.Or(t.ErrorCode, kerr.LeaderNotAvailable.Code))
	}
	partitions := slices.Repeat([]Replicas{noLeader}, len(t.Partitions))
	for _, p := range t.Partitions {
		if int(p.Partition) < len(partitions) {
			partitions[p.Partition] = Replicas{p.Leader, len(p.ISR)}
		}
	}
	c.History.Saw(topic, len(partitions))
	return partitions, nil
}

var noLeader = Replicas{Leader: -1}

// Leader returns a partition's leader, from metadata no older than age.
func (c *Client) Leader(ctx context.Context, at TopicPartition, age time.Duration) (int32, error) {
	replicas, err := c.Replicas(ctx, at, age)
	return replicas.Leader, err
}

// Replicas returns a partition's replicas, from metadata no older than age. It fails if there is no leader.
func (c *Client) Replicas(ctx context.Context, at TopicPartition, age time.Duration) (Replicas, error) {
	partitions, err := c.Partitions(ctx, at.Topic, age)
	if err != nil {
		return noLeader, err
	}
	if int(at.Partition) >= len(partitions) {
		return noLeader, missingPartitionError{partitionError("finding the leader of", at, kerr.UnknownTopicOrPartition.Code, nil)}
	}
	if partitions[at.Partition].Leader < 0 {
		return noLeader, partitionError("finding the leader of", at, kerr.LeaderNotAvailable.Code, nil)
	}
	return partitions[at.Partition], nil
}

type missingPartitionError struct{ error }

func (e missingPartitionError) Unwrap() error { return e.error }

// Deleted reports whether an error of Leader says that the metadata no longer has the topic or partition.
func Deleted(err error) bool {
	return errors.Is(err, ownership.ErrInvalid) || errors.As(err, &missingPartitionError{})
}
