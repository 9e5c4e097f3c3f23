package fetch

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// Note is what a worker commits besides the offset and the topic's id. A commit with a note has format 2:
//
//	tenure/2 {"rejected":3} tenure/1 cluster=… topic=…
type Note struct {
	// Request is the id of an operator's request that this commit has decided.
	Request string          `json:"request,omitempty"`
	Outcome sinkctl.Outcome `json:"outcome,omitempty"`
	// Count counts the dead letters before the offset.
	blame.Count
	// State describes the state at the offset.
	State state.Summary `json:"state,omitzero"`
	// Due is the time up to which the state's timers may fire before the record at the offset. Its loss only delays them.
	Due timers.Time `json:"due,omitempty"`
	// Lost means that the group had lost its offset, and that this one may be too low.
	Lost bool `json:"lost,omitempty"`
	// Sink is set if a sink has committed the offset.
	Sink sinkctl.Mark `json:"sink,omitzero"`
}

const noteFormat = "tenure/2 "

// AddTo takes metadata of format 1.
func (n Note) AddTo(metadata string) string {
	if n == (Note{}) {
		return metadata
	}
	text, _ := json.Marshal(n) // It cannot fail, and has no space.
	return noteFormat + string(text) + " " + metadata
}

// LastCommit returns the offset of any partition. It does not wait for open transactions.
func (f *Fetcher) LastCommit(ctx context.Context, at txnclient.TopicPartition) (Committed, error) {
	return retryTransient(ctx, "reading the offset of "+at.String(), func() (Committed, error) {
		offsets, err := f.client.ReadOffsets(ctx, false, at)
		return committedOf(offsets[at]), cmp.Or(err, offsets[at].Err)
	})
}

// AllOffsets returns the offsets of the group. It does not wait for open transactions.
func (f *Fetcher) AllOffsets(ctx context.Context) (map[txnclient.TopicPartition]txnclient.GroupOffset, error) {
	return retryTransient(ctx, "reading the group's offsets", func() (map[txnclient.TopicPartition]txnclient.GroupOffset, error) {
		return f.client.ReadOffsets(ctx, false)
	})
}

// cutNote is the reverse of AddTo.
func cutNote(text string) (n Note, metadata string) {
	rest, found := strings.CutPrefix(text, noteFormat)
	note, metadata, _ := strings.Cut(rest, " ")
	if !found || json.Unmarshal([]byte(note), &n) != nil {
		return Note{}, text
	}
	return n, metadata
}
