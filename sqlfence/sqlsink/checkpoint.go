package sqlsink

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Change reports that the stored offset no longer fits the log, so continuing could lose records. It is the error that
// blocks the partition until Config.Accept returns true.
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

const checkpointFormat = 1

// checkpoint is a partition's stored position, as JSON.
type checkpoint struct {
	Format  int    `json:"format"`
	TopicID string `json:"topic_id"`
	Next    int64  `json:"next"`
	// Rewound is the offset below Next at which a fetch resumed. It is stored because a truncated log looks intact once it
	// has grown past Next again.
	Rewound *int64 `json:"rewound,omitempty"`
}

func (at checkpoint) encode() string {
	text, _ := json.Marshal(at) // strings and numbers always encode
	return string(text)
}

func (at *checkpoint) noteGap(batch kafka.Batch) {
	resumed := batch.Next
	if len(batch.Records) > 0 {
		resumed = batch.Records[0].Offset
	}
	if resumed < at.Next {
		at.Rewound = &resumed
	}
}

// compare returns how the log has changed, or "", and the offset at which to continue.
func (at checkpoint) compare(log kafka.Log) (ChangeKind, int64) {
	switch {
	case at.TopicID != hex.EncodeToString(log.TopicID[:]):
		return Recreated, log.Start
	case at.Next < log.Start:
		return Expired, log.Start
	case at.Rewound != nil && (*at.Rewound > log.Start || at.Next <= log.End):
		return Truncated, max(log.Start, min(*at.Rewound, log.End))
	case at.Next > log.End:
		return Truncated, log.End
	}
	return "", at.Next
}

// resume checks the stored checkpoint against the log and returns where to start.
func (c Config) resume(ctx context.Context, p *kafka.Partition, stored string) (checkpoint, error) {
	log, err := p.Log(ctx)
	if err != nil {
		return checkpoint{}, err
	}
	if log.TopicID != p.TopicID() {
		return checkpoint{}, errors.New("the topic was recreated during the takeover; restarting")
	}
	start := checkpoint{Format: checkpointFormat, TopicID: hex.EncodeToString(log.TopicID[:]), Next: p.Start()}
	if start.Next < 0 {
		start.Next = log.Start
	}
	var at checkpoint
	if stored == "" {
		at = start
	} else if json.Unmarshal([]byte(stored), &at) != nil || at.Format != checkpointFormat {
		return at, ownership.Invalid("the stored checkpoint", fmt.Sprintf("%.80q", stored), fmt.Sprintf("must have format %d", checkpointFormat), "upgrade Tenure, and keep other writers off this fence")
	}
	change := Change{Topic: p.Topic(), Partition: p.ID(), Stored: at.Next}
	if change.Kind, change.Next = at.compare(log); change.Kind != "" && (c.Accept == nil || !c.Accept(change)) {
		return at, &change
	}
	start.Next = change.Next
	return start, nil
}
