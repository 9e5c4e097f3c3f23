package cassandra

import (
	"context"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
)

// These are Cassandra's default unlogged_batch_across_partitions_warn_threshold and batch_size_warn_threshold. The server logs a
// warning for a batch that exceeds either.
const (
	maxReplicaBatchPartitions = 10
	maxReplicaBatchBytes      = 5 << 10
)

// sendBatched saves requests by batching small writes to different partitions. The requests of a failed batch stay in the entry,
// and are then sent separately.
func (a applier) sendBatched(ctx context.Context, e *pendingEntry) {
	batches, batchOf := batchWhole(e.requests)
	if len(e.requests) > maxJournalRequests { // fewer can all be in flight at once, which has the lowest latency
		batches, batchOf = a.j.batchByReplica(e.requests)
	}
	a.sendAll(ctx, e.validUntil, batches)
	e.requests = slices.DeleteFunc(e.requests, func(r *applyRequest) bool { return batchOf[r] != nil && batchOf[r].err == nil })
}

// batchWhole returns one batch of all requests, if there are several and they fit into one.
func batchWhole(requests []*applyRequest) (batches []*applyRequest, batchOf map[*applyRequest]*applyRequest) {
	if len(requests) < 2 || len(requests) > maxReplicaBatchPartitions {
		return nil, nil
	}
	whole := &applyRequest{route: requests[0].route}
	batchOf = map[*applyRequest]*applyRequest{}
	for _, r := range requests {
		whole.stmts = append(whole.stmts, r.stmts...)
		whole.serverSize += r.serverSize
		batchOf[r] = whole
		if !r.canShareBatch() || whole.serverSize > maxReplicaBatchBytes {
			return nil, nil
		}
	}
	return []*applyRequest{whole}, batchOf
}

// canShareBatch excludes a request that has failed before, is large, or writes unknown partitions.
func (r *applyRequest) canShareBatch() bool {
	return r.err == nil && r.serverSize <= maxReplicaBatchBytes/2 && r.target.key != ""
}

// batchByReplica groups requests by table and coordinator, and maps each one to its batch. The coordinator of a batch is a replica
// of all its partitions, so no write takes an extra hop. It leaves out the requests that have no known replica.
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
		if !r.canShareBatch() {
			continue
		}
		to := destination{r.target.table, j.log.policy.Coordinator(r.route)}
		if to.replica == "" {
			continue
		}
		b, ok := open[to]
		if !ok || b.partitions == maxReplicaBatchPartitions || b.serverSize+r.serverSize > maxReplicaBatchBytes {
			b = openBatch{applyRequest: &applyRequest{route: r.route}}
			batches = append(batches, b.applyRequest)
		}
		b.stmts = append(b.stmts, r.stmts...)
		b.serverSize += r.serverSize
		b.partitions++
		open[to] = b
		batchOf[r] = b.applyRequest
	}
	return batches, batchOf
}
