package kafka

import (
	"context"
	"iter"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/worker"
)

// ErrStateFull blocks a partition whose restore or commit would exceed WorkerConfig.MaxStateBytes. Nothing is lost, and the partition
// continues when there is room.
var ErrStateFull = state.ErrFull

// State is the keys and values of one partition; see WorkerConfig.StateTopic. It is safe for concurrent use, until the call of
// Handle or Work returns. A later use is reported to OnTrouble, and stores nothing. Its methods copy their arguments and results.
// A nil key is the empty key, so the records without a key share one value.
//
// In Handle and OnTimer, the writes are committed with the record's output if the call returns no error, and are dropped otherwise. With
// WorkerConfig.Concurrency above 1, a call may use only its record's key. Any other key blocks the partition.
//
// In Work, [Partition.CommitWith] and [Partition.Commit] commit all writes since the last commit. After any verdict but Accepted, Work
// must return, and is called again with the committed state.
//
// The zero value is an empty State that is not stored, for unit tests. Package workertest also runs timers.
type State worker.State

func (s *State) engine() *worker.State { return (*worker.State)(s) }

// StateOf takes the context of Handle, OnTimer or Work, or one that is derived from it. It returns nil for any other context, and without
// WorkerConfig.StateTopic. A call that uses a nil State fails, and makes no dead letter.
func StateOf(ctx context.Context) *State { return (*State)(worker.StateOf(ctx)) }

// Get returns the value of a key, or nil if this partition has none. An empty value is not nil.
func (s *State) Get(key []byte) []byte { return s.engine().Get(key) }

// Put sets the value of a key. A nil value deletes the key and its timer. The key and the value must fit FenceConfig.MaxBatchBytes, about 1 MB by default, or
// the commit refuses them like an output that is too large.
func (s *State) Put(key, value []byte) { s.engine().Put(key, value) }

// SetTimer makes the worker call WorkerConfig.OnTimer for a key, once its partition has reached a time. A key has one timer, which
// SetTimer replaces, Put keeps, and the zero time cancels. A missing key gets an empty value. The time is rounded up to milliseconds.
//
// The timer fires after the earlier records that have reached the topics, before its key's first record with the same or a later
// timestamp, and never before the wall clock. Add a grace period for records that are still on their way. A record whose timestamp
// is over a minute ahead fires no timer, and one without a timestamp delays none. Handle fails if it computes a timer from the latter.
//
// Compute a timeout or a period from time.Now. Use the record's Timestamp only for the end of a window, because an old record's
// timer is due at once. WorkerConfig.MaxStateBytes must hold the timers of a whole backlog.
//
// A timer that OnTimer sets must be later than the one that has fired. The zero State fires no timer.
func (s *State) SetTimer(key []byte, at time.Time) { s.engine().SetTimer(key, at) }

// All yields the partition's keys and values in no particular order. The loop may call Put, and need not see the keys that it adds.
// All first lists every key, so do not call it for each record.
func (s *State) All() iter.Seq2[[]byte, []byte] { return s.engine().All() }
