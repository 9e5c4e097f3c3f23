package partition

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// Source fetches the records of a partition. It calls the Loop's Polling, BatchSize and Delivering for each batch.
type Source interface {
	// Begin reads the group's offset, and prepares to fetch. Stop follows, also after an error.
	Begin(context.Context) error
	Stop()
	// Bounds fails if the topic is not the one that Begin has seen.
	Bounds(ctx context.Context, input int) (sinkctl.Bounds, error)
	// Pending describes the delivered records of an input, from an offset on.
	Pending(input int, from int64) Pending
	// NextInput returns the input of the first record that was delivered and is not stored.
	NextInput() int
}

// Pending describes the records that were delivered and are not stored.
type Pending struct {
	Any bool
	// Records counts them, and First is the offset of the first. Records is 0 unless all of them are in the last batch.
	Records int
	First   int64
	Input   int // Of the first. Only Loop.Pending sets it.
}

// Target stores output together with a position: in Kafka, Cassandra or SQL. Its methods with a context are for one goroutine.
type Target interface {
	Kind() sinkctl.Kind
	// Load fences out the previous owner, and passes the positions to Loop.Loaded. If a decision is stored there, Load passes
	// that to Loop.PublishResult.
	Load(context.Context) error
	// Decide stores an outcome in one write with the position that it leads to.
	Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64) error
	// Run writes batches until stop ends, and calls Loop.Stored after each commit. What it has begun may continue until
	// writing ends. It fails if a change of the log blocks the partition.
	Run(stop, writing context.Context) error

	// Describe names the kind of a database's error, or returns "". It must not use the error's text.
	Describe(error) string
	// Activity describes the running call, at any time. current is the offset of the record that the user's code has not
	// finished, or nil if that is unknown. progress is the last sign that the call does not wait for an unresponsive database.
	Activity() (current *int64, progress time.Time)
}

// Blocked marks an error that would recur on any member, and that no record has caused. The status shows cause.
func Blocked(cause string, err error) error { return blocked{err, cause} }

type blocked struct {
	error
	cause string
}

func (b blocked) Unwrap() error { return b.error }

// IsBlocked reports whether err wraps a result of Blocked.
func IsBlocked(err error) bool { return errors.As(err, &blocked{}) }

// NewTarget returns the Target of a partition. P is *kafka.Partition.
type NewTarget[P any] func(P, *Loop) Target
