package sinkctl

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
)

const statusScope = "sink"

// Status is what the owner of a partition publishes. It is written when the state changes, not when the offset advances: the
// claims log must stay short. The group's offset shows the progress of a running partition.
type Status struct {
	Version int             `json:"v"`
	Token   ownership.Token `json:"token"`
	State   State           `json:"state"`
	// Position is nil if the owner could not read it.
	Position *Position `json:"position,omitempty"`
	// LastPosition is set instead, if an earlier owner of a sink's partition has published one.
	LastPosition *Position `json:"last_position,omitempty"`
	// Record is the offset of the next record, if that record keeps failing or is slow.
	Record *int64 `json:"record,omitempty"`
	// Timer replaces Record if the call is that of a timer. It is MissedPeriods while those make a running partition's records wait.
	Timer  Timer   `json:"timer,omitempty"`
	Change *Change `json:"change,omitempty"`
	// Cause is the kind of the last error. It never has the error's text, which may quote a record.
	Cause string `json:"cause,omitempty"`
	// SeekPause is the id of the request that has paused the partition for a seek.
	SeekPause string `json:"pause,omitempty"`
	Reset     *Reset `json:"reset,omitempty"`
	// ObeysPause means that the owner obeys a [Pause].
	ObeysPause bool `json:"suspended,omitempty"`
	// Quarantine is when a partition that keeps crashing its process gets its next trial.
	Quarantine time.Time `json:"quarantine,omitzero"`
	// Since is when the running call began, if that call is slow.
	Since time.Time `json:"since,omitzero"`
	// TimersLate is when the delay of a Worker's timers reached 30 s. It is zero once they have caught up.
	TimersLate time.Time `json:"timers_late,omitzero"`
	// LongTransaction is the first offset of the last transaction for which the owner has waited long. That transaction is still
	// open if this is the partition's last stable offset.
	LongTransaction *int64 `json:"long_transaction,omitempty"`
	// Restored is the percentage of the changelog that a running restore has read, rounded down to a multiple of 10.
	Restored *int `json:"restored,omitempty"`
	// JoinedTo names the partition whose tenure covers this one, if it has none of its own.
	JoinedTo   string     `json:"joined_to,omitempty"`
	LastState  LastState  `json:"last_state,omitzero"`
	LastOffset LastOffset `json:"last_offset,omitzero"`
	Kind
}

// Kind describes the program that owns a partition.
type Kind struct {
	// Keyed means that keys store their own positions, which can be beyond Position.
	Keyed bool `json:"keyed,omitempty"`
	// Worker means that the program is no sink, so Position is the group's offset.
	Worker bool `json:"worker,omitempty"`
	// External means that a Worker stores its own offsets, so no request can move it.
	External bool `json:"external,omitempty"`
	// Stateful means that a Worker has state, which no request changes.
	Stateful bool `json:"stateful,omitempty"`
}

// State says what a partition is doing.
type State string

// The states. In all but Running, Status.Position is the stored position, unless a write is in flight.
const (
	Running State = "running"
	Blocked State = "blocked" // by a bad record, a change or a quarantine
	Failing State = "failing" // because of the program or its environment
	Stalled State = "stalled" // the work has ignored its cancellation for Timing.Drain; a stored status can mean any slow call
	Paused  State = "paused"
	Stopped State = "stopped"
)

// Position identifies a stored position.
type Position struct {
	TopicID string `json:"topic_id"`
	Next    int64  `json:"next"`
	// Request is the id of the last request that was decided. It tells two visits to one offset apart.
	Request string `json:"request,omitempty"`
}

// LastState is the offset that a Worker's state belonged to when an owner last used that state. Each owner copies it from the previous
// status, so it outlasts the group's offsets.
type LastState struct {
	TopicID string `json:"topic_id"`
	Next    int64  `json:"next"`
	// These describe the state. A stored status can lack them.
	Changelog   string `json:"changelog,omitempty"`
	ChangelogID string `json:"changelog_id,omitempty"`
	Checksum    uint64 `json:"sum,string"`
	// Final means that nothing was committed after Next: the owner has stopped, and knew the outcome of each of its commits.
	Final bool `json:"final,omitempty"`
	// Bypassed means that a Worker without state has owned the partition since.
	Bypassed bool `json:"bypassed,omitempty"`
}

// IsInUse reports whether the last owner that ran had state.
func (s LastState) IsInUse() bool { return s != LastState{} && !s.Bypassed }

// LastStateOf returns that of a partition's last status, or the zero value.
func LastStateOf(log Log, partition string) LastState {
	s := cmp.Or(StatusOf(log, partition), &Status{})
	if s.LastState == (LastState{}) && s.Stateful && s.Position != nil && s.Change == nil {
		return LastState{TopicID: s.Position.TopicID, Next: s.Position.Next}
	}
	return s.LastState
}

// Reset is a change of the group's offset that the sink has ignored.
type Reset struct {
	Offset int64     `json:"offset"` // -1 if the offset was deleted
	Time   time.Time `json:"time"`
}

// IsRecent reports whether the reset, which may be nil, is still worth showing.
func (r *Reset) IsRecent() bool { return r != nil && time.Since(r.Time) < 24*time.Hour }

// Publish stores the status of a partition. It does not expire, because it must outlast the group's offsets.
func Publish(ctx context.Context, log Log, partition string, s Status) error {
	s.Version = version
	value, _ := json.Marshal(s) // strings and numbers always encode
	return log.PutHint(ctx, hint.Hint{Scope: statusScope, Key: partition, Value: string(value), TTL: unlimitedTTL})
}

// StatusOf returns the last status of a partition, which may be that of a former owner, or nil.
func StatusOf(log Log, partition string) *Status {
	var s Status
	if json.Unmarshal([]byte(log.Hint(statusScope, partition)), &s) != nil || s.Version != version {
		return nil
	}
	return &s
}

// Partitions returns the names of the partitions that have a status.
func Partitions(ctx context.Context, log Log) ([]string, error) {
	values, err := log.Hints(ctx, statusScope)
	return slices.Collect(maps.Keys(values)), err
}
