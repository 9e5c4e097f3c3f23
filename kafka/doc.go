// Package kafka provides leader election, locks and partition ownership with fencing tokens on Apache
// Kafka 2.8 or later. Group membership shows which processes are alive, and a log of claims provides the tokens.
//
// To process records, call [NewWorker] with WorkerConfig.Handle, or sink.Run. Leaders and locks need three steps:
//
//  1. Connect with [Open].
//  2. Own a resource with [ownership.Run], [ownership.WithLock] or schedule.Run.
//  3. Call [Client.TakeOver], and then [Writer.Write].
//
// [Open], [NewWorker] and [State.SetTimer] have examples. The guide is docs/guides/kafka.md in the repository.
//
// # Queue mode
//
// With neither Config.Slots nor Config.Topics, any process can acquire any name. Waiters take turns, and a handover needs no
// rebalance. See [MaxWaiters] and [MaxNames] for the limits.
//
// The first such process switches the group to this mode for good, once its members with slots have stopped.
//
// # Slot mode
//
// Otherwise the consumer group assigns slots. A slot is a partition of one of Config.Topics, with the resource name
// "topic/partition". With Config.Slots instead, any name is a resource and hashes to a slot.
//
// A process can acquire only resources whose slot is assigned to it; see [ErrNotAssigned]. When a rebalance moves a slot, its
// tenures end with [ErrReassigned], and their work has Timing.Drain to end. Tenures in other slots continue. A slot does not move
// because its work hangs: Timing.Stall ends the tenure, and [ownership.ExitOnLoss] can end the process.
//
// # Tokens
//
// A token comes from a claim's position in the group's claims topic. Tokens keep rising after a leader election, the loss of up to
// a million records, or the recreation of the topic. After a restore from a snapshot, set Config.TokenFloor. Never write to the
// claims topic or delete its records.
//
// # Deadlines
//
// During a rebalance, Config.RebalanceTimeout also bounds the safe deadline of [ownership.Timing]. A tenure keeps its token
// through a network or broker outage unless the group evicts the member, Timing.Grace passes, or the session may have expired
// during a rebalance. A running process follows brokers to new addresses, even if its seeds no longer answer.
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
// # Client options
//
// Pass kgo options for seed brokers, TLS, SASL, dialing and hooks. [ConnectionOptions] takes them from another client. Options that
// break the guarantees are refused by name, and docs/reference/kafka.md lists those without an effect.
//
// Consumer options apply to the input of Workers and sinks. kgo.FetchMaxWait defaults to 500 ms, because a newly assigned partition
// waits for the fetch in progress, and is at most four times Timing.RequestTimeout. Of the producer options, fenced writes use only
// kgo.DefaultProduceTopic and those that [FenceConfig] names.
//
// Hooks such as kprom and kotel see one client, and only the records of a [Worker] and of fenced writes. With kotel, outputs and dead
// letters continue the input's trace. To share a kprom value with your own client, create that client first and close it last, or
// kprom panics. With kprom.WithClientLabel, give each client its own value and kgo.ClientID instead.
//
// # What still needs a fence
//
// A process can pause between a check and a write, and an administrator can remove a live member from
// the group. Only a fence that checks the token stops such a write; see [Fence] and package fence. No
// token distinguishes two copies of a running virtual machine, so restart the processes in a copy.
package kafka
