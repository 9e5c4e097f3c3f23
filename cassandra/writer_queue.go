package cassandra

import (
	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Limits of one batch. Larger batches take longer than they save. The server's batch size thresholds do not apply to
// conditional batches.
const (
	maxBatchRows  = 256
	maxBatchBytes = 256 << 10
)

// Limits of a [Writer]'s queue, including writes in flight. Further calls wait in order until their context ends.
// A single larger write is admitted alone.
const (
	MaxQueuedRows  = 4096    // statements
	MaxQueuedBytes = 4 << 20 // encoded values
)

// call is a queued write. Its Keys are the rows it changes: all statements of a batch share one timestamp, so two
// writes to a row would be merged cell by cell instead of applied in order. Its ID is the operation's row: the server
// evaluates conditions before it applies a batch, so it would accept the same operation twice.
type call = groupcommit.Call[write]

// write is the payload of a call. Once queued, it belongs to the sender goroutine.
type write struct {
	stmts        []cqlclient.Statement
	bound        []binder.Bound // the caller's statements
	op           *operationRow  // nil without an operation id
	journal      *journalWrite  // set by a JournalWriter
	isFlush      bool           // the call writes nothing, and only waits for the calls before it
	failedBefore bool           // a server failure has already been retried
	shadow       *shadowVerdict // set in observe mode
}

func (w *Writer) queueConfig() groupcommit.Config[write] {
	cfg := groupcommit.Config[write]{
		MaxQueued: groupcommit.Size{Rows: MaxQueuedRows, Bytes: MaxQueuedBytes},
		MaxBatch:  groupcommit.Size{Rows: maxBatchRows, Bytes: maxBatchBytes},
		Commit:    w.commit, Resolve: w.resolve, Pending: func() bool { return w.pending != nil },
	}
	if !w.f.cfg.Observe {
		cfg.Tenure = w.tenure
	}
	return cfg
}

// finish gives calls their verdict, after reporting what an enforcing fence would have decided.
func (w *Writer) finish(calls []*call, v fence.Verdict, err error) {
	for _, c := range calls {
		if s := c.Value.shadow; s != nil {
			w.f.reportObserved(w.stamp, s.verdict, s.err)
		}
		c.Value = write{} // an Unknown error keeps the call reachable
	}
	w.queue.Finish(calls, v, err)
}
