package sink

import (
	"fmt"

	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// Change describes a source that differs from the one the stored offset belongs to, so that continuing could lose records or
// misplace keys. It is the error that blocks the partition until Config.Accept or an operator accepts it. The block outlasts
// restarts.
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
	// Truncated means that the log was cut before the stored offset, as after an unclean leader election or a restore. It
	// may have grown back since. New records reuse the offsets of records that were already written.
	Truncated ChangeKind = "the log ends before the stored offset"
	// Recreated means that the topic was deleted and created again. Its unread records are lost, and offsets restart.
	Recreated ChangeKind = "the topic was created anew"
	// Repartitioned means that the partition count has changed. Keys have moved between partitions, but their stored state
	// has not. It applies to the added partitions too.
	Repartitioned ChangeKind = "the number of partitions has changed"
	// OtherCluster means that the stored offset belongs to another Kafka cluster. Change.Next is the group's offset if the log has
	// it, and otherwise the start of the log. That can repeat or skip records, so leave this change to an operator.
	OtherCluster ChangeKind = "the sink has moved from another cluster"
)

func (c *Change) Error() string {
	return fmt.Sprintf("%s/%d has changed: %s; stored: offset %d of %s; current: %s", c.Topic, c.Partition, c.Kind, c.Stored, c.Was, c.Is)
}

var changeKinds = map[sinkpos.Kind]ChangeKind{
	sinkpos.Expired: Expired, sinkpos.Truncated: Truncated, sinkpos.Recreated: Recreated, sinkpos.Repartitioned: Repartitioned,
	sinkpos.OtherCluster: OtherCluster,
}
