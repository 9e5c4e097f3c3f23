package sqlsink

import (
	"fmt"

	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// Change reports that the stored offset no longer fits the log, so continuing could lose records. It is the error that blocks the
// partition until Config.Accept or an operator accepts it. The block outlasts restarts.
type Change struct {
	Kind      ChangeKind
	Topic     string
	Partition int32
	Stored    int64 // the stored offset of the next record
	Next      int64 // where consumption continues if the change is accepted
}

// ChangeKind says what has changed.
type ChangeKind string

// The kinds of changes. Added partitions are none, because any partition can write any row.
const (
	Expired   ChangeKind = "unread records were deleted"
	Truncated ChangeKind = "the log was truncated before the stored offset"
	Recreated ChangeKind = "the topic was recreated"
	// OtherCluster means that the stored offset belongs to another Kafka cluster. Change.Next is the group's offset if the log has
	// it, and otherwise the start of the log. That can repeat or skip records, so leave this change to an operator.
	OtherCluster ChangeKind = "the sink has moved from another cluster"
)

func (c *Change) Error() string {
	return fmt.Sprintf("%s/%d at offset %d: %s", c.Topic, c.Partition, c.Stored, c.Kind)
}

var changeKinds = map[sinkpos.Kind]ChangeKind{sinkpos.Expired: Expired, sinkpos.Truncated: Truncated, sinkpos.Recreated: Recreated, sinkpos.OtherCluster: OtherCluster}
