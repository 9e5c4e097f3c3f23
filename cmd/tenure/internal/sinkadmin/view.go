package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// sinkView reads the state of one sink or Worker from Kafka.
type sinkView struct {
	backend  *backend.Kafka
	group    string
	observer *kafka.Observer
	log      sinkctl.Log
}

// sinkPartition is what Kafka says about one partition.
type sinkPartition struct {
	name, topic string
	id          int32
	holder      ownership.Holder
	// status is that of the holder, or of the last owner if there is no holder. It is nil if there is none.
	status *sinkctl.Status
	pause  sinkctl.Pause

	topicID            string // "" if the topic does not exist
	start, stable, end int64

	groupOffset int64 // -1 if there is none
	foreign     bool  // no worker committed groupOffset
}

var (
	// errNotSink matches the error for a group of another kind.
	errNotSink  = errors.New("is not a sink or Worker")
	errNoTopics = errors.New("the group has no members and no visible offsets; check the ACL Describe on its topics")
)

// openSink returns a view. The caller closes its observer.
func openSink(ctx context.Context, b *backend.Kafka, group string) (*sinkView, error) {
	o, err := b.Observe(ctx, group)
	if err != nil {
		return nil, err
	}
	if access.Of(o).Queued() {
		_ = o.Close(ctx) // It cannot fail.
		return nil, fmt.Errorf("group %s %w: it is in the queue mode; use 'tenure list --group %[1]s'", group, errNotSink)
	}
	return &sinkView{backend: b, group: group, observer: o, log: access.Of(o).SinkControl()}, nil
}

// partitions returns the partitions of all topics, in order.
func (v *sinkView) partitions(ctx context.Context) (partitions []sinkPartition, _ error) {
	offsets, topics, err := v.backend.Consumed(ctx, v.group)
	if err != nil {
		return nil, err
	}
	if slices.Contains(topics, kafkaname.Slots(v.group)) {
		return nil, fmt.Errorf("group %s %w: it owns slots; use 'tenure list --group %[1]s' or 'tenure status shards'", v.group, errNotSink)
	}
	published, err := v.publishedCounts(ctx)
	if err != nil {
		return nil, err
	}
	if pattern := sinkctl.PatternOf(v.log, v.group); pattern != nil {
		if topics, err = v.topicsOfPattern(ctx, pattern); err != nil {
			return nil, err
		}
	}
	if len(topics) == 0 { // Offsets expire, and are deleted with their topic.
		topics = slices.Sorted(maps.Keys(published))
	}
	if len(topics) == 0 {
		return nil, errNoTopics
	}
	for _, topic := range topics {
		described, err := v.describeTopic(ctx, topic, offsets)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			described = namePartitions(topic, published[topic])
		case backend.IsDenied(err):
			return nil, fmt.Errorf("reading offsets, which needs the ACL Describe on topic %s: %w", topic, err)
		case err != nil:
			return nil, fmt.Errorf("reading the offsets of topic %s: %w", topic, err)
		}
		partitions = append(partitions, described...)
	}
	return partitions, v.readOwners(ctx, partitions)
}

// topicsOfPattern returns the topics that the members subscribe to, or else those that the next process will find.
func (v *sinkView) topicsOfPattern(ctx context.Context, pattern *kafkaname.Pattern) ([]string, error) {
	members, err := v.backend.DescribeGroup(ctx, v.group)
	if err != nil {
		return nil, fmt.Errorf("reading group %s: %w", v.group, err)
	}
	if topics := members.JoinTopics(); len(topics) > 0 {
		return slices.Sorted(slices.Values(topics)), nil
	}
	listed, err := v.backend.Admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the topics: %w", err)
	}
	topics := slices.DeleteFunc(listed.Names(), func(topic string) bool { return !pattern.Matches(topic) })
	if len(topics) == 0 {
		return nil, noMatchError{pattern}
	}
	return topics, nil
}

// noMatchError is errNoTopics for a group with a pattern.
type noMatchError struct{ pattern *kafkaname.Pattern }

func (e noMatchError) Error() string {
	return fmt.Sprintf("the group's pattern %#.100q matches no visible topic; create one, or check the ACL Describe on its topics", e.pattern)
}

func (noMatchError) Is(target error) bool { return target == errNoTopics }

// publishedCounts returns the number of partitions of each topic that has a status.
func (v *sinkView) publishedCounts(ctx context.Context) (map[string]int, error) {
	names, err := sinkctl.Partitions(ctx, v.log)
	counts := map[string]int{}
	for _, name := range names {
		topic, _, _ := strings.Cut(name, "/")
		counts[topic]++
	}
	return counts, err
}

// describeTopic reads the topic's id first, so that the offsets of a deleted topic never appear under its successor's id.
func (v *sinkView) describeTopic(ctx context.Context, topic string, offsets kadm.OffsetResponses) (partitions []sinkPartition, _ error) {
	admin := v.backend.Admin
	details, err := admin.ListTopics(ctx, topic)
	if err := cmp.Or(err, details[topic].Err); err != nil {
		return nil, err
	}
	for _, p := range details[topic].Partitions.Sorted() {
		if p.Leader < 0 {
			return nil, fmt.Errorf("%s/%d has no leader, so its records and timers wait; restore its brokers, %v", topic, p.Partition, p.Replicas)
		}
	}
	starts, startErr := admin.ListStartOffsets(ctx, topic)
	stable, stableErr := admin.ListCommittedOffsets(ctx, topic)
	ends, endErr := admin.ListEndOffsets(ctx, topic)
	if err := cmp.Or(startErr, endErr, stableErr, starts.Error(), ends.Error(), stable.Error()); err != nil {
		return nil, err
	}
	partitions = namePartitions(topic, len(ends[topic]))
	for i := range partitions {
		p := &partitions[i]
		p.topicID = sinkpos.FormatID(details[topic].ID)
		p.start = starts[topic][p.id].Offset
		p.stable = stable[topic][p.id].Offset
		p.end = ends[topic][p.id].Offset
		if committed, ok := offsets.Lookup(topic, p.id); ok && committed.At >= 0 {
			p.groupOffset = committed.At
			p.foreign = sinkctl.IsForeignOffset(committed.Metadata, details[topic].ID)
		}
	}
	return partitions, nil
}

// namePartitions returns partitions that have only their names.
func namePartitions(topic string, count int) []sinkPartition {
	partitions := make([]sinkPartition, max(1, count))
	for i := range partitions {
		partitions[i] = sinkPartition{name: topic + "/" + strconv.Itoa(i), topic: topic, id: int32(i), groupOffset: -1}
	}
	return partitions
}

// readOwners sets the holder and the status of each partition.
func (v *sinkView) readOwners(ctx context.Context, partitions []sinkPartition) error {
	holders := map[string]ownership.Holder{}
	for h, err := range v.observer.List(ctx, "") {
		if err != nil {
			return err
		}
		holders[h.Resource] = h
	}
	for i := range partitions {
		p := &partitions[i]
		p.holder = holders[p.name]
		p.status = sinkctl.StatusOf(v.log, p.name)
		if p.status != nil && p.holder.Vacant() {
			p.holder = cmp.Or(holders[p.status.JoinedTo], p.holder)
		}
		p.pause, _ = sinkctl.PauseOf(ctx, v.log, p.name) // An observer reads it from memory.
		if p.isWorker() && p.holder.Vacant() {
			p.followGroupOffset(sinkctl.LastOffsetOf(v.log, p.name))
		}
		if p.status != nil && p.statusIsOutdated() {
			p.status = nil
		}
	}
	return nil
}

func (p sinkPartition) isWorker() bool { return p.stored() != nil && p.status.Worker }

// followGroupOffset corrects the status of a Worker's last owner, which may have crashed or been followed by another consumer.
// If the group's offset is gone, it shows what the next owner will do.
func (p *sinkPartition) followGroupOffset(last sinkctl.LastOffset) {
	isLost := p.groupOffset < 0 && last.TopicID == p.topicID && !p.status.Stateful
	if isLost {
		p.groupOffset = last.Next
	}
	at := sinkctl.Position{TopicID: p.topicID, Next: max(0, p.groupOffset), Request: p.stored().Request}
	if at != *p.stored() || p.isMoving() {
		p.status = &sinkctl.Status{State: sinkctl.Stopped, Position: &at, Kind: p.status.Kind}
	}
	if isLost && !last.Final {
		p.status.Change = sinkctl.LostOffsetChange(p.name, last.Next)
	}
}

// statusIsOutdated detects a later owner that has published nothing.
func (p sinkPartition) statusIsOutdated() bool {
	if !p.holder.Vacant() {
		return p.status.Token != p.holder.Token
	}
	return !p.isMoving() && !p.foreign && p.stored().TopicID == p.topicID && p.groupOffset > p.stored().Next
}

// pending returns the requests that an owner may still apply to a partition, oldest first.
func (v *sinkView) pending(ctx context.Context, p sinkPartition) []sinkctl.Request {
	requests, _ := sinkctl.Requests(ctx, v.log, p.name) // An observer reads them from memory.
	return slices.DeleteFunc(requests, func(r sinkctl.Request) bool { return !r.IsPending() })
}

// stored returns the published position, or nil.
func (p sinkPartition) stored() *sinkctl.Position {
	if p.status == nil {
		return nil
	}
	return p.status.Position
}

// isMoving reports whether the sink may have written more records since its owner last published an offset.
func (p sinkPartition) isMoving() bool {
	return p.stored() == nil || p.status.State == sinkctl.Running || p.status.State == sinkctl.Stalled || !p.status.Since.IsZero()
}

// offset returns the best estimate of the offset that decides where the sink continues.
func (p sinkPartition) offset() int64 {
	switch stored := p.stored(); {
	case (stored == nil || p.isWorker()) && p.groupOffset < 0:
		return p.start
	case stored == nil:
		return p.groupOffset
	case p.isMoving() && !p.foreign && stored.TopicID == p.topicID:
		return max(stored.Next, p.groupOffset)
	default:
		return stored.Next
	}
}

// change returns the change that blocks the partition, including one that no owner has seen yet, or nil.
func (p sinkPartition) change() *sinkctl.Change {
	stored := p.stored()
	if stored == nil || p.topicID == "" {
		return nil
	}
	seen := cmp.Or(p.status.Change, &sinkctl.Change{})
	switch {
	case p.isWorker(), seen.Kind == sinkctl.OtherCluster:
		return p.status.Change
	case stored.TopicID != p.topicID: // Only an owner can tell that from a move to another cluster.
		return &sinkctl.Change{Kind: sinkctl.Recreated, Next: p.start}
	case seen.Kind == sinkctl.Expired, seen.Kind == "" && !p.isMoving() && stored.Next < p.start:
		return &sinkctl.Change{Kind: sinkctl.Expired, Next: max(stored.Next, p.start)}
	}
	return p.status.Change
}
