package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// RefreshInterval is how often a worker checks for recreated topics and added partitions.
const RefreshInterval = 5 * time.Second

// Log has the fields of kafka.Log, which documents them.
type Log struct {
	TopicID    [16]byte
	Partitions int
	Start, End int64
}

// Log asks the brokers for the state of the partition's log. It retries transient errors until ctx ends.
func (s *Stream) Log(ctx context.Context) (Log, error) {
	return retryTransient(ctx, "describing the log of "+s.cfg.Name, func() (Log, error) { return s.describeLog(ctx) })
}

func retryTransient[T any](ctx context.Context, action string, try func() (T, error)) (none T, _ error) {
	if ctx == nil {
		return none, ctxutil.ErrNil
	}
	var result T
	transient := func(err error) bool { return txnclient.Classify(err) == txnclient.Transient }
	err := retry.While(ctx, txnclient.Backoff(), transient, func() (err error) {
		result, err = try()
		return err
	})
	if err != nil {
		return none, fmt.Errorf("%s: %w", action, err)
	}
	return result, nil
}

func (s *Stream) describeLog(ctx context.Context) (l Log, err error) {
	list := s.listOffsets(ctx, 0)
	if l.Start, err = list(-2); err != nil {
		return l, err
	}
	if l.End, err = list(-1); err != nil {
		return l, err
	}
	// The id is read last, so that the offsets of a new topic never appear under the old id.
	topic := s.f.describe(ctx, s.f.topicAuthority(), s.cfg.Partition.Topic)[s.cfg.Partition.Topic]
	l.TopicID, l.Partitions = topic.ID, topic.Partitions
	return l, topic.err
}

// Topic is what a broker has reported about a topic.
type Topic struct {
	Cluster      string
	ID           [16]byte // zero if the brokers assign no topic ids
	Partitions   int
	leaderEpochs map[int32]int32 // by partition
	err          error
}

func differentTopics(a, b [16]byte) bool { return a != b && a != [16]byte{} && b != [16]byte{} }

// OffsetMetadata returns the text that is stored with a committed offset. Brokers store offsets by topic name, so they
// accept an old topic's offset for a recreated topic. The text lets the next reader detect that.
func (t Topic) OffsetMetadata() string {
	if t.ID == [16]byte{} {
		return ""
	}
	return fmt.Sprintf("%s%x", t.offsetMetadataPrefix(), t.ID)
}

const offsetMetadataFormat = "tenure/1 cluster="

func (t Topic) offsetMetadataPrefix() string { return offsetMetadataFormat + t.Cluster + " topic=" }

// Mirrored reports whether an offset with this metadata was committed on another cluster.
func (t Topic) Mirrored(metadata string) bool {
	return strings.HasPrefix(metadata, offsetMetadataFormat) && !strings.HasPrefix(metadata, t.offsetMetadataPrefix())
}

// RecreatedSince reports whether an offset with this metadata belongs to an earlier topic of the same name. It is false for offsets
// from other consumers, from tools and from other clusters.
func (t Topic) RecreatedSince(metadata string) bool {
	return t.ID != [16]byte{} && strings.HasPrefix(metadata, t.offsetMetadataPrefix()) && metadata != t.OffsetMetadata()
}

// topicAuthority returns the broker to ask for topic ids, which is the group's coordinator. Ids have no order, so the
// former id from a broker that lags or is cut off from the controller would look like another recreation, and the new
// topic would be read again. A coordinator that is cut off is replaced, and its successor has newer metadata.
func (f *Fetcher) topicAuthority() kmsg.Requestor {
	if coordinator := f.coordinator.Load(); coordinator != nil {
		return coordinator
	}
	return f.client.Kgo
}

// SetCoordinator names the broker that coordinates the group; see topicAuthority.
func (f *Fetcher) SetCoordinator(id int32) { f.coordinator.Store(f.client.Kgo.Broker(int(id))) }

// describe sends one Metadata request. The result has an entry, perhaps with an error, for each topic.
func (f *Fetcher) describe(ctx context.Context, broker kmsg.Requestor, topics ...string) map[string]Topic {
	if len(topics) == 0 { // The request would ask for all topics.
		return nil
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, broker)
	found := make(map[string]Topic, len(topics))
	for _, topic := range topics {
		found[topic] = Topic{err: txnclient.WrapError("Metadata", cmp.Or(err, errors.New("the response omits the topic")))}
	}
	if err != nil {
		return found
	}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		info := Topic{ID: t.TopicID, Partitions: len(t.Partitions), err: txnclient.CodeError("Metadata", t.ErrorCode)}
		info.leaderEpochs = make(map[int32]int32, len(t.Partitions))
		for _, p := range t.Partitions {
			info.leaderEpochs[p.Partition] = p.LeaderEpoch
		}
		if resp.ClusterID != nil {
			info.Cluster = *resp.ClusterID
		}
		found[*t.Topic] = info
		if info.err == nil {
			f.partitionCounts.Store(*t.Topic, info.Partitions)
		}
	}
	return found
}

// watchTopics passes fresh metadata to the poll loop.
func (f *Fetcher) watchTopics(ctx context.Context) {
	for ctx.Err() == nil {
		topics := f.describe(ctx, f.topicAuthority(), f.Topics()...)
		f.latest.Store(&topics)
		select {
		case f.refreshed <- topics:
			f.submit()
		case <-ctx.Done():
		}
		_ = retry.Sleep(ctx, f.client.PollInterval(RefreshInterval))
	}
}

// PartitionCount returns that of a topic's last description, or 0. An input's is renewed in each RefreshInterval.
func (f *Fetcher) PartitionCount(topic string) int {
	stored, _ := f.partitionCounts.Load(topic)
	count, _ := stored.(int)
	return count
}

// IsRecreated reports whether a partition, even one that is not being fetched, has started on an earlier topic.
func (s *Stream) IsRecreated() bool {
	topics := s.f.latest.Load()
	return topics != nil && differentTopics((*topics)[s.cfg.Partition.Topic].ID, s.Topic().ID)
}

// applyMetadata detects the changes that fetches do not reveal.
func (f *Fetcher) applyMetadata(topics map[string]Topic) {
	f.purgeFormerTopics(topics)
	for key, s := range f.active {
		switch topic := topics[key.Topic]; {
		case errors.Is(topic.err, kerr.UnknownTopicOrPartition):
			s.cfg.Report(ownership.TroubleOutage, topic.err) // deleted, or the broker is still loading its metadata
		case topic.err != nil:
		case differentTopics(topic.ID, s.Topic().ID):
			f.dropTopic(key.Topic, txnclient.ErrTopicRecreated)
		default:
			s.setPartitionCount(topic.Partitions)
			f.followLeader(key, topic)
		}
	}
}

// verifyTopicID checks that fetched records belong to the topic that the partition started on. Fetches carry no topic id
// before Kafka 3.1, so it then fills the id in from the leader's metadata: an id that is unchanged after the fetch was
// unchanged during it.
func (f *Fetcher) verifyTopicID(ctx context.Context, s *Stream, fetched *kgo.FetchTopic) error {
	pinned := s.Topic().ID
	if fetched.TopicID == [16]byte{} && pinned != [16]byte{} {
		leader, _, _ := f.cl.PartitionLeader(s.cfg.Partition.Topic, s.cfg.Partition.Partition)
		topic := f.describe(ctx, f.cl.Broker(int(leader)), s.cfg.Partition.Topic)[s.cfg.Partition.Topic]
		if txnclient.MayStillApply(topic.err) {
			topic = f.describe(ctx, f.topicAuthority(), s.cfg.Partition.Topic)[s.cfg.Partition.Topic]
		}
		if topic.err != nil {
			return fmt.Errorf("verifying the topic id: %w", topic.err)
		}
		fetched.TopicID = topic.ID
	}
	if differentTopics(fetched.TopicID, pinned) {
		return txnclient.ErrTopicRecreated
	}
	return nil
}
