package sqlsink

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sqlfence"
)

// Change reports that the stored offset no longer fits the log, so continuing could lose records. It is the error that
// blocks the partition until Config.Accept returns true. The block is stored with the offset, so it outlasts restarts and
// changes of owner.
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
)

func (c *Change) Error() string {
	return fmt.Sprintf("%s/%d at offset %d: %s; set Config.Accept to continue at offset %d", c.Topic, c.Partition, c.Stored, c.Kind, c.Next)
}

var changeKinds = map[sinkpos.Kind]ChangeKind{sinkpos.Expired: Expired, sinkpos.Truncated: Truncated, sinkpos.Recreated: Recreated}

// decide returns the change as an error, unless Config.Accept accepts it.
func (c Config) decide(found sinkpos.Change) error {
	change := Change{Kind: changeKinds[found.Kind], Topic: found.Is.Topic, Partition: found.Is.Partition, Stored: found.Stored, Next: found.Next}
	if c.Accept == nil || !c.Accept(change) {
		return &change
	}
	return nil
}

// openReader starts reading at the checkpoint, unless a change blocks the partition.
func openReader(ctx context.Context, positions *sinkpos.Tracker, p *kafka.Partition, w *sqlfence.Writer) (*sinkpos.Reader, error) {
	save := func(ctx context.Context, to sinkpos.Position) error {
		_, err := w.WriteCheckpoint(ctx, to.JSON(), func(context.Context, *sql.Tx) error { return nil })
		return err
	}
	if w.Checkpoint() == "" {
		return positions.Open(ctx, p, nil, save)
	}
	stored, err := sinkpos.ParseJSON(w.Checkpoint())
	if err != nil {
		return nil, err
	}
	return positions.Open(ctx, p, &stored, save)
}
