package sinkctl

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tenure-go/tenure/internal/hint"
)

// PauseScope is the scope of the pauses' hints, whose keys are partitions.
const PauseScope = "pause"

const pauseTTL = 100 * 365 * 24 * time.Hour

// Pause is an operator's last "tenure sink pause" or "tenure sink resume" for a partition. Unlike the action SeekPause, it
// does not expire.
type Pause struct {
	Version int       `json:"v"`
	Paused  bool      `json:"paused"`
	By      string    `json:"by"`
	Time    time.Time `json:"time"`
	// Lift is the Status.Quarantine that the operator has ended. A later quarantine has another time.
	Lift time.Time `json:"lift,omitzero"`
}

// PutPause replaces a partition's Pause. After an error it may have been stored.
func PutPause(ctx context.Context, log Log, partition string, s Pause) error {
	s.Version = version
	value, _ := json.Marshal(s) // strings and numbers always encode
	return log.PutHint(ctx, hint.Hint{Scope: PauseScope, Key: partition, Value: string(value), TTL: pauseTTL})
}

// PauseOf returns the zero value if the partition has none. It fails while the log is being reopened.
func PauseOf(ctx context.Context, log Log, partition string) (Pause, error) {
	values, err := log.Hints(ctx, PauseScope)
	var s Pause
	if json.Unmarshal([]byte(values[partition]), &s) != nil || s.Version != version {
		return Pause{}, err
	}
	return s, nil
}
