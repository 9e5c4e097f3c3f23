// Package kafka provides leader election, locks and partition ownership with fencing tokens on Apache
// Kafka 2.8 or later. Group membership shows which processes are alive, and a log of claims provides the tokens.
//
// To process records, call [NewWorker] with WorkerConfig.Handle, or sink.Run. Leaders and locks need three steps:
//
//  1. Connect with [Open].
//  2. Own a resource with [ownership.Run], [ownership.WithLock] or schedule.Run.
//  3. Call [Client.TakeOver], and then [Writer.Write].
//
// The example of [Open] elects a leader. The example of [NewWorker] processes records exactly once, and the example of
// [State.SetTimer] adds state and timers.
//
// [Worker] consumes each owned partition under its tenure. [Fence] writes to Kafka so that a former
// owner's writes are refused. [Inspect] checks a cluster. The guide is docs/guides/kafka.md in the repository.
//
// # Queue mode
//
// With neither Config.Slots nor Config.Topics, any process can acquire any name. Each Acquire appends a request
// to the claims log, a release removes it, and the earliest request holds the name. So waiters take turns, and
// a handover needs no rebalance. See [MaxWaiters] and [MaxNames] for the limits.
//
// The first such process switches the group to this mode for good, once its members with slots have stopped.
//
// # Slot mode
//
// Otherwise the consumer group assigns slots. A slot is a partition of one of Config.Topics, with the resource name
// "topic/partition". With Config.Slots instead, any name is a resource and hashes to a slot.
//
// A process can acquire only resources whose slot is assigned to it; see [ErrNotAssigned]. When a rebalance
// moves a slot, its tenures end with [ErrReassigned], and the group waits until their work has ended or its
// safe deadline has passed, which renewals extend to the end of Timing.Drain. Tenures in other slots continue. A slot
// does not move because its work hangs: Timing.Stall ends the tenure, and [ownership.ExitOnLoss] can end the
// process.
//
// # Tokens
//
// An owner appends a claim or request to the group's claims topic and reads it back. Its position is the token:
//
//	token = highest base before it + leader epoch · 2²⁰ + offset + 1
//
// A base is a record that starts a new topic above all earlier tokens. Tokens therefore keep rising after
// a leader election, the loss of up to a million records, or the recreation of the topic. After restoring
// a cluster from a snapshot, set Config.TokenFloor to the time in Unix microseconds. Never write to the claims topic or delete its records.
//
// # Deadlines
//
// Every Timing.RenewEvery a member proves its membership with a Heartbeat and an OffsetCommit:
//
//	safe deadline = time sent + TTL − Granularity − Skew − Margin
//
// During a rebalance, Config.RebalanceTimeout also bounds the deadline. A tenure keeps its token through a
// network or broker outage unless the group evicts the member, Timing.Grace passes, or the session may have
// expired during a rebalance. A running process follows brokers to new addresses, even if its seeds no longer answer.
//
// # Checkpoints of shards
//
// A shard's Load or Work continues where the last owner has stopped:
//
//	func resume(ctx context.Context, backend shard.Backend, t *ownership.Tenure) (*kafka.Writer, string, error) {
//		w, err := kafka.TakeOverShard(ctx, backend, t)
//		if err != nil {
//			return nil, "", err
//		}
//		position, err := w.Checkpoint(ctx)
//		return w, position, err
//	}
//
// # Batches and repeated calls
//
// With Timing.Stall, a Worker's batches start at one record, and adapt so that each takes about a quarter of that time.
//
// After a restart from the committed offset, Handle can see a key's earlier record again after a later one. Only its effects outside
// Kafka show that.
//
// # Client options
//
// Pass kgo options for seed brokers, TLS, SASL, dialing and hooks.
// [ConnectionOptions] takes them from another client. Options that break the guarantees are refused by name:
// static membership, rebalance callbacks, autocommit, the KIP-848 protocol, and any balancer but
// cooperative-sticky. For a KIP-848 consumer of another program, see [ErrGroupConverted].
//
// Of the producer options, fenced writes use only kgo.DefaultProduceTopic and those that [FenceConfig] names. Hooks such as
// kprom and kotel see one client, and only the records of a [Worker] and of fenced writes. docs/reference/kafka.md lists
// the effect of each option.
//
// A hook gets OnNewClient with the process's first Worker, sink, ownership or observer that has it, and OnClientClosed with the
// last. The hooks for fetched records run when the work receives its batch. A produced record without a Context gets that of the
// call, and OnProduceRecordUnbuffered gets the verdict's error.
//
// # What still needs a fence
//
// A process can pause between a check and a write, and an administrator can remove a live member from
// the group. Only a fence that checks the token stops such a write; see [Fence] and package fence. No
// token distinguishes two copies of a running virtual machine, so restart the processes in a copy.
package kafka
