package txn

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/acl"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// refusalRetry is the time after which a refused topic is described again, so that a new ACL needs no restart.
const refusalRetry = time.Minute

// refusedTopics has the output topics for which the brokers refuse DescribeProducers. The brokers log each denied request, so such a
// topic is asked about only rarely.
type refusedTopics struct {
	mu       sync.Mutex
	retryAt  map[string]time.Time
	readable map[string]bool // The topics that have the ACL Read, as far as is known.
}

// isReadable is false for a refused topic. That one is described although no marker seems to be missing, because only the response
// can begin or end the refusal.
func (r *refusedTopics) isReadable(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readable[topic]
}

// isNew reports whether nothing is known of a topic's ACLs.
func (r *refusedTopics) isNew(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, refused := r.retryAt[topic]
	return !refused && !r.readable[topic]
}

// mayAsk reports whether a request for the topic is due. For a refused topic, it is true once in refusalRetry.
func (r *refusedTopics) mayAsk(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, refused := r.retryAt[topic]
	if !refused {
		return true
	}
	if time.Now().Before(at) {
		return false
	}
	r.retryAt[topic] = time.Now().Add(refusalRetry)
	return true
}

// add records that the brokers have refused a topic, and reports whether the topic was not yet listed.
func (r *refusedTopics) add(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.retryAt == nil {
		r.retryAt = map[string]time.Time{}
	}
	_, known := r.retryAt[topic]
	delete(r.readable, topic)
	r.retryAt[topic] = time.Now().Add(refusalRetry)
	return !known
}

// remove records that a topic is readable.
func (r *refusedTopics) remove(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.readable == nil {
		r.readable = map[string]bool{}
	}
	r.readable[topic] = true
	delete(r.retryAt, topic)
}

// checkReadACLs asks, once for each output topic, whether this client has the ACL Read that DescribeProducers needs. For a topic
// without it, the caller sends DescribeProducers anyway. The broker's refusal then warns the user before a transaction marker is missing.
func (f *Fence) checkReadACLs(ctx context.Context, partitions []txnclient.TopicPartition) {
	var topics []string
	for _, at := range partitions {
		if f.refused.isNew(at.Topic) {
			topics = append(topics, at.Topic)
		}
	}
	for _, topic := range acl.Readable(ctx, f.client.Kgo, topics) {
		f.refused.remove(topic)
	}
}

// describeProducer returns the state of a producer id in each partition. It omits the topics that the brokers have recently refused to
// describe, and warns when they begin to refuse one.
func (f *Fence) describeProducer(ctx context.Context, id int64, partitions []txnclient.TopicPartition, maxAge time.Duration,
) map[txnclient.TopicPartition]txnclient.ProducerState {
	due := map[string]bool{}
	for _, at := range partitions {
		due[at.Topic] = due[at.Topic] || f.refused.mayAsk(at.Topic)
	}
	partitions = slices.DeleteFunc(partitions, func(at txnclient.TopicPartition) bool { return !due[at.Topic] })
	states := f.client.DescribeProducer(ctx, id, partitions, maxAge)
	for at, state := range states {
		switch txnclient.Classify(state.Err) {
		case txnclient.OK:
			f.refused.remove(at.Topic)
		case txnclient.Transient:
		default:
			if f.refused.add(at.Topic) {
				f.ReportTrouble(ownership.TroubleConfig, fmt.Errorf("not checked: the transaction markers in topic %s, which these brokers can skip (KAFKA-20734); "+
					"the check needs the ACL Read on the topic: %w", at.Topic, state.Err))
			}
		}
	}
	return states
}

// NoteUnreadable keeps the marker check from warning about a topic for which the caller has reported a missing ACL.
func (f *Fence) NoteUnreadable(topic string) { f.refused.add(topic) }
