package replication

import (
	"context"
	"fmt"
)

// Change is a difference between the recorded and the current replication for which writes must wait.
type Change struct {
	Before, Current Replicas
	// QuorumRemoved says that the removed replicas can form a quorum of Before. A write may then be on those replicas alone,
	// where no read reaches it.
	QuorumRemoved bool
}

// RemovedQuorumRisk and RemovedQuorumRemedy describe a Change with QuorumRemoved.
const (
	RemovedQuorumRisk   = "the latest grants may be only on removed replicas, so no process can claim"
	RemovedQuorumRemedy = "stop all processes, and either restore the replication and run a full repair, " +
		"or delete the recorded replication, as docs/operations/changes.md shows"
)

// changeBetween returns nil if writes need not wait.
func (g *Guard) changeBetween(ctx context.Context, before, current Replicas) (*Change, error) {
	if before.allowsWritesUnder(current) {
		return nil, nil
	}
	kept := before.shared(current)
	if before.isSimple() != current.isSimple() {
		racks, err := g.cfg.Reader.ReadRacks(ctx)
		if err != nil {
			return nil, err
		}
		kept = sharedByStrategies(before, current, racks)
	}
	removed := before.total() - kept
	return &Change{Before: before, Current: current, QuorumRemoved: removed >= quorum(before.total())}, nil
}

func (g *Guard) describe(c *Change) string {
	return fmt.Sprintf("the replication of keyspace %s has changed from %v to %v", g.cfg.Keyspace, c.Before, c.Current)
}
