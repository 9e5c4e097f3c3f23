package cassandra

import (
	"context"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
)

// These limits stay below Cassandra's default unlogged_batch_across_partitions_warn_threshold (10) and
// batch_size_warn_threshold (5 KiB). The server also counts each cell's metadata, so the byte limit has a wide margin.
const (
	maxReplicaBatchPartitions = 8
	maxReplicaBatchBytes      = 1536
)

// sendByReplica saves requests for a large entry, by batching small writes to different partitions. The coordinator of a
// batch is a replica of all its partitions, so no write takes an extra hop. The requests of a failed batch stay in the entry,
// and are then sent separately.
func (w *JournalWriter) sendByReplica(ctx context.Context, e *pendingEntry) {
	if len(e.requests) <= maxJournalRequests {
		return // all can be in flight at once, which has the lowest latency
	}
	batches, batchOf := w.j.batchByReplica(e.requests)
	w.sendAll(ctx, e.validUntil, batches)
	e.requests = slices.DeleteFunc(e.requests, func(r *applyRequest) bool { return batchOf[r] != nil && batchOf[r].err == nil })
}

// batchByReplica groups requests by table and coordinator, and maps each one to its batch. It leaves out the requests that
// have failed before, are large, or have no known replica.
func (j *Journal) batchByReplica(requests []*applyRequest) (batches []*applyRequest, batchOf map[*applyRequest]*applyRequest) {
	type destination struct {
		table   binder.TableName
		replica string
	}
	type openBatch struct {
		*applyRequest
		partitions int
	}
	open, batchOf := map[destination]openBatch{}, map[*applyRequest]*applyRequest{}
	for _, r := range requests {
		if r.err != nil || r.bytes > maxReplicaBatchBytes/2 || r.target.key == "" {
			continue
		}
		to := destination{r.target.table, j.log.policy.Coordinator(r.route)}
		if to.replica == "" {
			continue
		}
		b, ok := open[to]
		if !ok || b.partitions == maxReplicaBatchPartitions || b.bytes+r.bytes > maxReplicaBatchBytes {
			b = openBatch{applyRequest: &applyRequest{route: r.route}}
			batches = append(batches, b.applyRequest)
		}
		b.stmts, b.bytes, b.partitions = append(b.stmts, r.stmts...), b.bytes+r.bytes, b.partitions+1
		open[to], batchOf[r] = b, b.applyRequest
	}
	return batches, batchOf
}
