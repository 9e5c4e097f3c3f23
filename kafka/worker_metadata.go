package kafka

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

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// topicRefreshInterval is how often a worker checks for recreated topics and added partitions.
const topicRefreshInterval = 5 * time.Second

// Log describes a partition's log.
type Log struct {
	// TopicID changes when the topic is recreated. Offsets are meaningful only within one id.
	TopicID [16]byte
	// Partitions is the topic's partition count.
	Partitions int
	// Start is the log start offset.
	Start int64
	// End is the offset after the last record (the high watermark).
	End int64
}

// Log asks the brokers for the current state of the partition's log, so that work can validate an offset that it stored
// itself. Transient errors are retried until ctx ends.
func (p *Partition) Log(ctx context.Context) (Log, error) {
	return retryTransient(ctx, "describing the log of "+p.g.Slot(), func() (Log, error) { return p.describeLog(ctx) })
}

func retryTransient[T any](ctx context.Context, action string, try func() (T, error)) (none T, _ error) {
	if ctx == nil {
		return none, ctxutil.ErrNil
	}
	for backoff := txnclient.Backoff(); ; {
		result, err := try()
		if err == nil {
			return result, nil
		}
		err = fmt.Errorf("%s: %w", action, err)
		if txnclient.Classify(err) != txnclient.Transient {
			return none, err
		}
		if cancelled := backoff.Wait(ctx); cancelled != nil {
			return none, fmt.Errorf("%w: %w", cancelled, err)
		}
	}
}

func (p *Partition) describeLog(ctx context.Context) (l Log, err error) {
	f := p.w.client
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	if l.Start, err = f.ListOffset(ctx, p.key(), -2, 0); err != nil {
		return l, err
	}
	if l.End, err = f.ListOffset(ctx, p.key(), -1, 0); err != nil {
		return l, err
	}
	// The id is read last, so that the offsets of a new topic never appear under the old id.
	topic := p.w.fetcher.describe(ctx, p.w.fetcher.topicAuthority(), p.Topic())[p.Topic()]
	l.TopicID, l.Partitions = topic.id, topic.partitions
	return l, topic.err
}

type topicInfo struct {
	cluster      string
	id           [16]byte // zero if the brokers assign no topic ids
	partitions   int
	leaderEpochs map[int32]int32 // by partition
	err          error
}

func differentTopics(a, b [16]byte) bool { return a != b && a != [16]byte{} && b != [16]byte{} }

// offsetMetadata returns the text that is stored with a committed offset. Brokers store offsets by topic name, so they
// accept an old topic's offset for a recreated topic. The text lets the next reader detect that.
func (t topicInfo) offsetMetadata() string {
	if t.id == [16]byte{} {
		return ""
	}
	return fmt.Sprintf("%s%x", t.offsetMetadataPrefix(), t.id)
}

const offsetMetadataFormat = "tenure/1 cluster="

func (t topicInfo) offsetMetadataPrefix() string { return offsetMetadataFormat + t.cluster + " topic=" }

// mirrored reports whether an offset with this metadata was committed on another cluster.
func (t topicInfo) mirrored(metadata string) bool {
	return strings.HasPrefix(metadata, offsetMetadataFormat) && !strings.HasPrefix(metadata, t.offsetMetadataPrefix())
}

// recreatedSince reports whether an offset with this metadata belongs to an earlier topic of the same name. Offsets from
// other consumers, from tools and from mirrored clusters are trusted.
func (t topicInfo) recreatedSince(metadata string) bool {
	return t.id != [16]byte{} && strings.HasPrefix(metadata, t.offsetMetadataPrefix()) && metadata != t.offsetMetadata()
}

// topicAuthority returns the broker to ask for topic ids, which is the group's coordinator. Ids have no order, so the
// former id from a broker that lags or is cut off from the controller would look like another recreation, and the new
// topic would be read again. A coordinator that is cut off is replaced, and its successor has newer metadata.
func (f *fetcher) topicAuthority() kmsg.Requestor {
	if coordinator := f.coordinator.Load(); coordinator != nil {
		return coordinator
	}
	return f.client.Kgo
}

func (f *fetcher) setCoordinator(id int32) { f.coordinator.Store(f.client.Kgo.Broker(int(id))) }

// describe sends one Metadata request. The result has an entry, perhaps with an error, for each topic.
func (f *fetcher) describe(ctx context.Context, broker kmsg.Requestor, topics ...string) map[string]topicInfo {
	ctx, cancel := context.WithTimeout(ctx, f.client.Timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, broker)
	found := make(map[string]topicInfo, len(topics))
	for _, topic := range topics {
		found[topic] = topicInfo{err: txnclient.WrapError("Metadata", cmp.Or(err, errors.New("the response omits the topic")))}
	}
	if err != nil {
		return found
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		info := topicInfo{id: t.TopicID, partitions: len(t.Partitions), err: txnclient.CodeError("Metadata", t.ErrorCode)}
		info.leaderEpochs = make(map[int32]int32, len(t.Partitions))
		for _, p := range t.Partitions {
			info.leaderEpochs[p.Partition] = p.LeaderEpoch
		}
		if resp.ClusterID != nil {
			info.cluster = *resp.ClusterID
		}
		found[*t.Topic] = info
		if _, seen := f.firstSeen[*t.Topic]; !seen && info.err == nil {
			f.firstSeen[*t.Topic] = info
		}
	}
	return found
}

// watchTopics passes fresh metadata to the poll loop.
func (f *fetcher) watchTopics(ctx context.Context) {
	for ctx.Err() == nil {
		topics := f.describe(ctx, f.topicAuthority(), f.topics...)
		f.latest.Store(&topics)
		select {
		case f.refreshed <- topics:
			f.submit()
		case <-ctx.Done():
		}
		_ = retry.Sleep(ctx, topicRefreshInterval)
	}
}

// isRecreated reports whether a partition, even one that is not being fetched, has started on an earlier topic.
func (f *fetcher) isRecreated(p *Partition) bool {
	topics := f.latest.Load()
	return topics != nil && differentTopics((*topics)[p.Topic()].id, p.TopicID())
}

// applyMetadata detects the changes that fetches do not reveal.
func (f *fetcher) applyMetadata(topics map[string]topicInfo) {
	for key, p := range f.active {
		switch topic := topics[key.Topic]; {
		case errors.Is(topic.err, kerr.UnknownTopicOrPartition):
			p.report(1, topic.err) // deleted, or the broker is still loading its metadata
		case topic.err != nil:
		case differentTopics(topic.id, p.TopicID()):
			f.dropTopic(key.Topic, txnclient.ErrTopicRecreated)
		default:
			p.setPartitionCount(topic.partitions)
		}
	}
}

// verifyTopicID checks that fetched records belong to the topic that the partition started on. Fetches carry no topic id
// before Kafka 3.1, so it then fills the id in from the leader's metadata: an id that is unchanged after the fetch was
// unchanged during it.
func (f *fetcher) verifyTopicID(ctx context.Context, p *Partition, fetched *kgo.FetchTopic) error {
	pinned := p.TopicID()
	if fetched.TopicID == [16]byte{} && pinned != [16]byte{} {
		leader, _, _ := f.cl.PartitionLeader(p.Topic(), p.ID())
		topic := f.describe(ctx, f.cl.Broker(int(leader)), p.Topic())[p.Topic()]
		if txnclient.Unanswered(topic.err) {
			topic = f.describe(ctx, f.topicAuthority(), p.Topic())[p.Topic()]
		}
		if topic.err != nil {
			return fmt.Errorf("verifying the topic id: %w", topic.err)
		}
		fetched.TopicID = topic.id
	}
	if differentTopics(fetched.TopicID, pinned) {
		return txnclient.ErrTopicRecreated
	}
	return nil
}
