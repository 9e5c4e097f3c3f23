package sinkctl

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
)

const (
	requestScope = "repair"
	// RequestLifetime is how long after its Time a request can be applied.
	RequestLifetime = time.Hour
	// SeekPauseLifetime is how long a SeekPause lasts if it is not withdrawn.
	SeekPauseLifetime = 2 * time.Minute
	// historyTTL is how long a request stays in the log.
	historyTTL = 90 * 24 * time.Hour
)

// Action is what a request asks for.
type Action string

// The actions. An owner decides the newest pending request first. That changes Position.Request, so the older ones no longer
// match and are refused. Cancel moves nothing: its only effect is that refusal.
//
// SeekPause stores nothing in the database and has no result. It lets an operator see a position that does not move.
const (
	Skip      Action = "skip"
	Seek      Action = "seek"
	Accept    Action = "accept"
	Cancel    Action = "cancel"
	SeekPause Action = "pause"
)

// Request is an operator's request to the owner of a partition.
type Request struct {
	Version   int       `json:"v"`
	ID        string    `json:"id"`
	Partition string    `json:"partition"`
	Action    Action    `json:"action"`
	By        string    `json:"by"` // as the operator's process names itself
	Time      time.Time `json:"time"`

	// From, Change and TopicID are the stored position, its block and the current topic, as the operator saw them.
	From    Position `json:"from,omitzero"`
	Change  *Change  `json:"change,omitempty"`
	TopicID string   `json:"topic_id,omitempty"`

	// To is the next offset to read. With ToStart, a later start of the log replaces it.
	To      int64 `json:"to"`
	ToStart bool  `json:"to_start,omitempty"`
	// Timer makes a Skip remove that timer, wherever the partition is. To is From.Next.
	Timer Timer `json:"timer,omitempty"`

	// Former makes an Accept of OtherGroup continue at the positions of that group.
	Former string `json:"former,omitempty"`

	// Result is nil until an owner has published its decision.
	Result *Result `json:"result,omitempty"`
}

// Result is a copy of the decision that an owner has stored through its fence.
type Result struct {
	Outcome Outcome         `json:"outcome"`
	Next    int64           `json:"next"` // the stored offset after the decision
	Owner   string          `json:"owner"`
	Token   ownership.Token `json:"token"`
	Time    time.Time       `json:"time"`
}

// Outcome is the decision on a request. Its values are stored.
type Outcome string

// The outcomes. All but Applied are refusals.
const (
	Applied    Outcome = "applied"
	Moved      Outcome = "moved" // the position, its block or the topic is not what the operator saw
	OutOfRange Outcome = "out-of-range"
	TooLate    Outcome = "too-late"
	External   Outcome = "external" // see Kind.External
)

// NewRequest returns a request with a new id.
func NewRequest(action Action, partition, by string) Request {
	return Request{Version: version, ID: rand.Text()[:12], Partition: partition, Action: action, By: by, Time: time.Now()}
}

// Deadline returns the time after which the request is refused.
func (r Request) Deadline() time.Time { return r.Time.Add(RequestLifetime) }

// IsPending reports whether the request may still be applied.
func (r Request) IsPending() bool {
	return r.Action != SeekPause && r.Result == nil && time.Now().Before(r.Deadline())
}

// MovesOffset reports whether the request has a target.
func (r Request) MovesOffset() bool { return r.Action == Skip && r.Timer == "" || r.Action == Seek }

// Target returns the next offset to read, given the start of the log.
func (r Request) Target(logStart int64) int64 {
	if r.ToStart {
		return max(r.To, logStart)
	}
	return r.To
}

// Observed is what an owner knows when it decides a request.
type Observed struct {
	Position Position
	Change   *Change // that blocks Position, or nil
	Log      Bounds
	External bool // as in Kind
}

// Bounds describes the current log of a partition.
type Bounds struct {
	TopicID    string
	Start, End int64
}

// Check returns the outcome of a request.
func (r Request) Check(is Observed) Outcome {
	if r.Timer != "" { // A new owner handles records until its first timers fire.
		r.From.Next = is.Position.Next
	}
	switch to := r.Target(is.Log.Start); {
	case is.External:
		return External
	case time.Now().After(r.Deadline()):
		return TooLate
	case r.From != is.Position, r.TopicID != is.Log.TopicID, !sameChange(r.Change, is.Change):
		return Moved
	case r.Action == Accept && is.Change == nil, r.Action == Skip && is.Change != nil:
		return Moved
	case is.Change != nil && !is.Change.Allows(r):
		return Moved
	case r.MovesOffset() && (to < is.Log.Start || to > is.Log.End):
		return OutOfRange
	}
	return Applied
}

// sameChange ignores a start of the log that has advanced, because retention never stops.
func sameChange(seen, is *Change) bool {
	if seen == nil || is == nil {
		return seen == is
	}
	return seen.Kind == is.Kind && (is.Kind != Truncated || seen.Next == is.Next)
}

func (r Request) key() string { return r.Partition + "/" + r.ID }

// PartitionOf returns the partition that a hint of an operator is for, or "" for another hint.
func PartitionOf(scope, key string) string {
	switch scope {
	case requestScope:
		return path.Dir(key)
	case pauseScope:
		return key
	}
	return ""
}

// Put stores a request, or replaces it. After an error it may have been stored.
func Put(ctx context.Context, log Log, r Request) error {
	value, _ := json.Marshal(r) // strings and numbers always encode
	h := hint.Hint{Scope: requestScope, Key: r.key(), Value: string(value), TTL: historyTTL}
	if r.Action == SeekPause {
		h.TTL = SeekPauseLifetime
	}
	return log.PutHint(ctx, h)
}

// EndSeekPause withdraws a SeekPause.
func EndSeekPause(ctx context.Context, log Log, pause Request) error {
	return log.PutHint(ctx, hint.Hint{Scope: requestScope, Key: pause.key()})
}

// Find returns a request, or nil.
func Find(log Log, partition, id string) *Request {
	key := Request{Partition: partition, ID: id}.key()
	return decodeRequest(key, log.Hint(requestScope, key))
}

// Requests returns the requests for a partition, oldest first.
func Requests(ctx context.Context, log Log, partition string) (requests []Request, _ error) {
	values, err := log.Hints(ctx, requestScope)
	for key, value := range values {
		if !strings.HasPrefix(key, partition+"/") {
			continue
		}
		if r := decodeRequest(key, value); r != nil && r.Partition == partition {
			requests = append(requests, *r)
		}
	}
	slices.SortFunc(requests, func(a, b Request) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
	return requests, err
}

// LastDecided returns the id of the last request whose result is published, or "".
func LastDecided(ctx context.Context, log Log, partition string) string {
	requests, _ := Requests(ctx, log, partition) // a reopened log signals its requests again
	requests = slices.DeleteFunc(requests, func(r Request) bool { return r.Result == nil })
	if len(requests) == 0 {
		return ""
	}
	slices.SortStableFunc(requests, func(a, b Request) int {
		return cmp.Or(cmp.Compare(a.Result.Token, b.Result.Token), a.Result.Time.Compare(b.Result.Time))
	})
	return requests[len(requests)-1].ID
}

// validID matches the ids that can be part of a stored position.
var validID = regexp.MustCompile(`^[0-9A-Za-z]{1,32}$`)

func decodeRequest(key, value string) *Request {
	var r Request
	if json.Unmarshal([]byte(value), &r) != nil || r.Version != version || r.key() != key || !validID.MatchString(r.ID) {
		return nil
	}
	if !slices.Contains([]Action{Skip, Seek, Accept, Cancel, SeekPause}, r.Action) {
		return nil
	}
	return &r
}
