package sink

import (
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/kafka"
)

// Change describes a source that differs from the one the stored offset belongs to, so that continuing could lose records
// or misplace keys. It is the error that blocks the partition until Config.Accept returns true.
type Change struct {
	Kind ChangeKind
	// Topic and Partition name the Kafka partition.
	Topic     string
	Partition int32
	// Was and Is describe the stored and the current source.
	Was, Is string
	// Stored is the stored offset of the next record.
	Stored int64
	// Next is the offset at which the sink continues if the change is accepted.
	Next int64
}

// ChangeKind says what has changed.
type ChangeKind string

const (
	// Expired means that retention or DeleteRecords removed offsets that the sink had not read.
	Expired ChangeKind = "records are gone"
	// Truncated means that the log ends before the stored offset, as after an unclean leader election or a restore. New
	// records reuse the offsets of records that were already written.
	Truncated ChangeKind = "the log ends before the stored offset"
	// Recreated means that the topic was deleted and created again. Its unread records are lost, and offsets restart.
	Recreated ChangeKind = "the topic was created anew"
	// Repartitioned means that the partition count has changed. Keys have moved between partitions, but their stored state
	// has not. It applies to the added partitions too.
	Repartitioned ChangeKind = "the number of partitions has changed"
)

func (c *Change) Error() string {
	return fmt.Sprintf("%s/%d has changed: %s; stored: offset %d of %s; current: %s; set Config.Accept to continue at offset %d",
		c.Topic, c.Partition, c.Kind, c.Stored, c.Was, c.Is, c.Next)
}

// detectChange returns the first difference between the stored and the current source, or nil. accepted is the stored
// source with that one difference removed.
func detectChange(is, was source, next int64, l kafka.Log) (c *Change, accepted source) {
	change := func(k ChangeKind, to int64) *Change {
		return &Change{Kind: k, Topic: is.topic, Partition: is.partition, Was: was.String(), Is: is.String(), Stored: next, Next: to}
	}
	accepted = was
	switch {
	case was.topicID != is.topicID:
		accepted.topicID, accepted.truncations = is.topicID, nil
		return change(Recreated, l.Start), accepted
	case next < l.Start:
		return change(Expired, l.Start), accepted
	case next > l.End:
		accepted.truncations = append(slices.Clip(was.truncations), l.End)
		return change(Truncated, l.End), accepted
	case was.partitions != is.partitions:
		accepted.partitions = is.partitions
		return change(Repartitioned, next), accepted
	}
	return nil, was
}
