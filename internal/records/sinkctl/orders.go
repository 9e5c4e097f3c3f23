package sinkctl

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

const (
	pauseScope   = "pause"
	unlimitedTTL = 100 * 365 * 24 * time.Hour
)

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
	return log.PutHint(ctx, hint.Hint{Scope: pauseScope, Key: partition, Value: string(value), TTL: unlimitedTTL})
}

// PauseOf returns a partition's Pause, or the zero value if there is none. It fails while the claims log is being reopened.
func PauseOf(ctx context.Context, log Log, partition string) (Pause, error) {
	values, err := log.Hints(ctx, pauseScope)
	var s Pause
	if json.Unmarshal([]byte(values[partition]), &s) != nil || s.Version != version {
		return Pause{}, err
	}
	return s, nil
}

// Orders are what operators want of a partition. The zero value lets it run.
type Orders struct {
	// Request is the newest undecided request, which may correct an older one, or nil.
	Request   *Request
	SeekPause string // the id of the newest one
	// These are as in Pause.
	Paused bool
	Lift   time.Time
}

// IsPaused reports whether the partition must wait.
func (o Orders) IsPaused() bool { return o.Paused || o.SeekPause != "" }

// OrdersOf fails while the log is being reopened. decided is the id of a request that is decided, although its result may not be
// published.
func OrdersOf(ctx context.Context, log Log, partition, decided string) (Orders, error) {
	pause, err := PauseOf(ctx, log, partition)
	if err != nil {
		return Orders{}, err
	}
	orders := Orders{Paused: pause.Paused, Lift: pause.Lift.UTC()}
	requests, err := Requests(ctx, log, partition)
	for _, r := range requests {
		if r.Action == SeekPause {
			orders.SeekPause = r.ID
		} else if r.Result == nil && r.ID != decided {
			orders.Request = &r
		}
	}
	return orders, err
}
