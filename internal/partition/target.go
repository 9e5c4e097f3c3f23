package partition

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/sinkctl"
)

// Source fetches the records of a partition. It calls the Loop's Polling, BatchSize and Delivering for each batch.
type Source interface {
	// Begin reads the group's offset, and prepares to fetch. Stop follows, also after an error.
	Begin(context.Context) error
	Stop()
	// Bounds fails if the topic is not the one that Begin has seen.
	Bounds(context.Context) (sinkctl.Bounds, error)
	// Pending describes the delivered records from an offset on.
	Pending(from int64) Pending
}

// Pending describes the records that were delivered and are not stored.
type Pending struct {
	Any bool
	// Records counts those in the last batch, and First is the offset of the first of them.
	Records int
	First   int64
	// Complete means that there are none in earlier batches.
	Complete bool
}

// Target stores output together with a position: in Kafka, Cassandra or SQL. Its methods with a context are for one goroutine.
type Target interface {
	Kind() sinkctl.Kind
	// Load fences out the previous owner and reads the position. If a decision is stored there, Load passes it to
	// Owner.PublishResult. It returns the id of that request.
	Load(context.Context) (decided string, _ error)
	// Inspect returns the position, and the change of the log that blocks it, or nil.
	Inspect(context.Context) (sinkctl.Position, *sinkctl.Change, error)
	// Decide stores an outcome in one write with the position that it leads to.
	Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64) error
	// Start follows Inspect. It fails if a change blocks the partition, and returns false if it has accepted one.
	Start(context.Context) (ready bool, _ error)
	// Run writes batches until stop ends, and calls Loop.Stored after each commit. What it has begun may continue until
	// writing ends.
	Run(stop, writing context.Context) error

	// Describe names the kind of a database's error, or returns "". It must not use the error's text.
	Describe(error) string
	// Activity is for the status, and may be called at any time.
	Activity() Activity
}

// Activity is what a Target knows about its running call.
type Activity struct {
	// Record is the offset of the record that the user's code has not finished, or nil if that is unknown.
	Record *int64
	// Progress is the last sign that the call does not wait for an unresponsive database.
	Progress time.Time
}

// NewTarget returns the Target of a partition. P is *kafka.Partition.
type NewTarget[P any] func(P, *Loop) Target

type targetKey struct{}

// WithTarget returns a context that makes kafka.NewWorker use another Target than the group's offsets. A field of
// kafka.WorkerConfig would export an internal type.
func WithTarget[P any](ctx context.Context, f NewTarget[P]) context.Context {
	return context.WithValue(ctx, targetKey{}, f)
}

// TargetOf returns the function of WithTarget, or nil.
func TargetOf[P any](ctx context.Context) NewTarget[P] {
	f, _ := ctx.Value(targetKey{}).(NewTarget[P])
	return f
}
