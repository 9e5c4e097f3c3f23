package txnclient

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// A broker that loses its link to the controller is deposed without knowing it. It answers clients from memory, and names itself
// as coordinator and leader to those that have it as a seed. It can only not replicate a write. These are the answers that it
// can give, and why each is fresh or harmless:
//
//   - Committed offsets, and whether they are stable. They are read from a broker that has replicated a renewal's commit after
//     the read began ([Client.ProvenCoordinator]), and so knows every earlier commit. The last periodic renewal would not do,
//     because this process may have committed at the broker's successor since. Only the report of the group's lag
//     reads them without that proof.
//   - Heartbeat. It counts only with the commit that follows it (membership.Tracker).
//   - AddPartitionsToTxn and AddOffsetsToTxn, which only transaction version 1 needs. A deposed coordinator confirms what an earlier
//     transaction of the same epoch has added. A success therefore counts only from the broker that has committed that transaction,
//     or in a new epoch (txn.producer.checkCoordinator).
//   - EndTxn. With transaction version 1, successive transactions share an epoch, so a deposed coordinator takes a commit for a
//     retry of the last one that it has seen, and reports success. A success therefore counts only from the broker that opened
//     the transaction. Another must first open one (txn.Writer.commitTxn). With version 2, the epoch names the transaction.
//   - Refusals by either coordinator. The refused request was not applied, and the worst result is a needless abort or the end
//     of a tenure. The refusal of a repeated EndTxn says nothing about the first, so the log decides then.
//   - DescribeTransactions and ListTransactions. They decide whether a takeover is deferred, and how long a start waits for
//     markers. The stable offset fences the former owner in either case, and a restore ends at its own barrier.
//   - DescribeProducers. A stale answer repeats a marker, which changes nothing, or misses one that Kafka 4.3 or 4.4 has
//     skipped. That takes a partition without an in-sync replica, which docs/safety.md excludes.
//   - The last stable offset that confirms a marker. A stale one is too low, which only costs a DescribeProducers.
//   - DescribeGroups. The queue mode only uses it to choose the sessions for membership.ProveEmpty. The slot mode displays it,
//     and checks an unmarked assignment with the client that has just received that assignment from the coordinator.
//   - Fetched records. A deposed leader has a prefix of the log, and the outcomes below its last stable offset are final. It
//     also says that later offsets are out of range, after which kgo goes back. A Worker follows only if the leader with the
//     newest epoch confirms the truncation (fetch.Fetcher.refuseRewind), and a sink asks that leader too (fetch.Stream.Verify).
//   - End offsets. One that can move a position is requested in the leader epoch that the group's coordinator knows, which a
//     deposed leader refuses (fetch.Stream.listOffsets). A restore reads up to its barrier, and a claim up to its own record, so
//     both see all that precedes them.
//   - That a partition is idle. Timers and joins act on that, so an end offset or an empty fetch counts for them only in a leader epoch
//     that a proven coordinator has confirmed since (fetch.Fetcher.leaderEpochsSince). The other end offsets only feed lags and reports,
//     and the choice between a dead letter and a block for an output's timestamp.
//   - Metadata. A stale leader or coordinator costs a retry, by the rules above. The topic id that decides whether an offset
//     is valid comes from the same proven coordinator as the offset. Later checks for a recreated topic or added partitions
//     ask the coordinator of the last renewal. A stale answer restarts the partition, or delays the check until the next renewal.

// coordinatorProofs lets concurrent readers share a proof, so that they do not delay the member's renewals.
type coordinatorProofs struct {
	prove   func(context.Context) (broker int32, _ error)
	started atomic.Uint64 // The number of the newest proof.

	mu        ctxutil.Mutex // Held during a proof.
	succeeded uint64        // The number of the proof that has found broker.
	broker    int32
}

// SetProof gives the Client the function that makes the group's coordinator replicate a commit. Call it before the first read of
// an offset.
func (c *Client) SetProof(prove func(context.Context) (broker int32, _ error)) {
	c.proofs = &coordinatorProofs{prove: prove, mu: make(ctxutil.Mutex, 1)}
}

// ProvenCoordinator returns a broker that was the group's coordinator at some moment during the call (model rule ProvenCoordinator).
func (c *Client) ProvenCoordinator(ctx context.Context) (*kgo.Broker, error) {
	p := c.proofs
	earlier := p.started.Load()
	if err := p.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer p.mu.Unlock()
	if p.succeeded <= earlier {
		ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(c.Timeout))
		defer cancel()
		number := p.started.Add(1)
		broker, err := p.prove(ctx)
		if err != nil { // Without its code, the error is transient. The renewals decide whether a refusal ends the tenures.
			return nil, fmt.Errorf("confirming the group's coordinator: %v", err)
		}
		p.succeeded = number
		p.broker = broker
	}
	return c.Kgo.Broker(int(p.broker)), nil
}
