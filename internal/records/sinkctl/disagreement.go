package sinkctl

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// Mark is part of the metadata of an offset that a sink has committed. It says which position the sink's database had.
type Mark struct {
	Version int `json:"v"`
	Position
}

// NewMark returns the mark of a stored position.
func NewMark(stored Position) Mark { return Mark{Version: version, Position: stored} }

// At returns the marked position, or the zero value if the mark does not belong to the offset. A tool or a mirror can keep the
// metadata of an offset that it changes.
func (m Mark) At(offset int64) Position {
	if m.Version != version || m.Next != offset {
		return Position{}
	}
	return m.Position
}

const (
	disagreementScope  = "disagreement"
	disagreementTTL    = 24 * time.Hour
	disagreementManual = `; see "Database and group disagree" in docs/repairs.md`

	// RecurringCount is the Disagreement.Count that a restore, even with a crash or a second attempt, does not reach.
	RecurringCount = 3
	// RecurringFor is how long after its last finding a recurring disagreement counts as a problem.
	RecurringFor = 10 * time.Minute
)

// Disagreement is the last difference that a sink has found between its database and the group, and that blocks nothing.
type Disagreement struct {
	Version int       `json:"v"`
	Time    time.Time `json:"time"`
	By      string    `json:"by"` // the owner whose database it is
	// Stored is the offset at which the sink continues, or -1 if the partition is blocked without a position.
	Stored int64 `json:"stored"`
	// Committed is the higher offset that a sink has committed to the group, or the offset that OtherGroup has in the database.
	Committed  int64  `json:"committed"`
	OtherGroup string `json:"other_group,omitempty"`
	// Count counts the findings that came less than a day apart.
	Count int `json:"count,omitempty"`
}

// IsRecurring reports whether the disagreement, which may be nil, needs an operator.
func (d *Disagreement) IsRecurring() bool {
	return d != nil && d.Count >= RecurringCount && time.Since(d.Time) < RecurringFor
}

// FormerGroupAdvice names the offset to seek to after a restore of a backup that predates a rename of the consumer group. The database
// then stores the partition's offset only under the former name. FormerGroupAdvice returns "" for any other disagreement, and for nil.
func (d *Disagreement) FormerGroupAdvice() string {
	if d == nil || d.OtherGroup == "" || d.Stored >= 0 {
		return ""
	}
	return fmt.Sprintf("the database has offset %d for group %.100q; if the sink had that Group when the backup was taken, "+
		"seek to that offset, because any other offset repeats or loses records", d.Committed, d.OtherGroup)
}

// Describe says what was found, and what it can mean.
func (d Disagreement) Describe(partition string) string {
	if advice := d.FormerGroupAdvice(); advice != "" {
		return partition + " has no position in this group, but " + advice + disagreementManual
	}
	found := fmt.Sprintf("the database had offset %d of %s after a sink had committed offset %d", d.Stored, partition, d.Committed)
	if d.Count >= RecurringCount {
		return fmt.Sprintf("%s, and that keeps recurring in the database of %.100q; probably two deployments share the Group but not the database, "+
			"so each gets only some partitions", found, d.By) + disagreementManual
	}
	return found + "; that is expected after a restore or failover of the database, and the sink applies the missing records again; " +
		"otherwise two deployments may share the Group but not the database" + disagreementManual
}

// PutDisagreement replaces that of a partition.
func PutDisagreement(ctx context.Context, log Log, partition string, d Disagreement) error {
	d.Version = version
	value, _ := json.Marshal(d) // strings and numbers always encode
	return log.PutHint(ctx, hint.Hint{Scope: disagreementScope, Key: partition, Value: string(value), TTL: disagreementTTL})
}

// DisagreementOf returns that of the last day, or nil.
func DisagreementOf(log Log, partition string) *Disagreement {
	var d Disagreement
	if json.Unmarshal([]byte(log.Hint(disagreementScope, partition)), &d) != nil || d.Version != version {
		return nil
	}
	return &d
}
