// Package worker is the engine of kafka.Worker: it runs the partitions that the group assigns to a process.
//
// Package kafka has the API and its documentation, validates the configuration, runs the start-up checks and opens the connections.
// It then hands a [Config] to [New], in its file worker_engine.go. Its types Partition, State and Reader are defined from those of
// this package, so a pointer is converted without an allocation and keeps its identity.
//
// An attempt is one run of Work, or of the loop that calls Handle, until it fails or must stop. A partition is blocked when its
// attempts keep failing at a record or a condition that must be repaired. A note is Tenure's data in the metadata of an offset.
//
// # Where to find common decisions
//
// Most of these decisions are shared with another package. Paths are relative to the repository's root.
//
//   - When a failing record becomes a dead letter: handler.retry for an error of Handle, and handler.commit for output that Kafka
//     refuses. In internal/records/blame, Classify tells a bad record from an outage, and Limit blocks the partition after too many.
//   - How large the next batch is: Partition.takeFromInputs collects this package's limits. In internal/records/partition, Loop.BatchSize
//     adds MaxBatch and the quarantine's limit, and Sizer shrinks batches that are slow or fail. handler.more extends a running batch.
//   - When a timer fires: the rules are in kafka/internal/timers/clock.go. Partition.takeTimers applies them between batches, and
//     handler.callWithTimers before a record with the timer's key.
//   - Where a partition without a committed offset starts: Fetcher.initialOffset, in kafka/internal/fetch/start.go, chooses the
//     offset. input.begin commits it, or the start of the log for a partition that was added later, or the last known offset.
//   - When a failing partition moves to another member: the rules are in internal/sharding/supervise/doc.go, and rules.decideRefusals applies
//     them. Package internal/sharding/plan chooses the next owner. Partition.onFailure lets the user give a partition up at once.
//
// # The life of a partition
//
//   - worker.go joins the group, and keeps the Partition of each grant.
//   - takeover.go fences the former owners, before anything is read.
//   - run.go runs a partition.Loop for each tenure. That loop, in internal/records/partition, retries failed work and takes an operator's
//     requests. Package internal/sharding/supervise decides when a failing partition moves.
//   - start_offset.go starts the reading, commits an initial offset, and resets an offset that is outside the log.
//   - lost_offset.go continues or blocks a partition whose offset has expired.
//   - added_partitions.go decides whether a partition was added after the group's first start.
//   - pattern.go follows the topics that match a pattern, and reports a Worker that reads its own output.
//   - target.go calls Work or Handle, and commits the outcome of an operator's skip, seek or accept.
//   - sink_control.go has the operations for a sink, which replaces target.go. It also wakes the partition that an operator's
//     request names.
//
// # Records and commits
//
//   - partition.go delivers batches to Next and Poll. Package fetch buffers them, and merges joined topics.
//   - input.go has the part of a partition that concerns one topic.
//   - batch_size.go has one of the limits on a batch: the output of Work must fit a quota or a slow link.
//   - log.go lets work check a position that it has stored itself.
//   - commit.go commits an offset, with or without a transaction, and decides the verdict of a commit without one.
//   - aligned_commit.go commits the output, the state and the offsets of all inputs together.
//
// # Handle
//
//   - handler.go decides when a call is retried, when a record becomes a dead letter, and which results are committed.
//     Package keyorder orders the concurrent calls, and internal/records/blame classifies their errors.
//   - handler_dead_letter.go builds and reports the dead letters that handler.go has decided on.
//   - handler_link.go has what a handler needs of the brokers. offline.go and offline_partition.go replace that for package workertest.
//   - handler_state.go gives each call its State, and keeps or drops the call's writes.
//   - handler_timers.go calls OnTimer, and decides when a timer shares an attempt with a record.
//
// # State, joins and timers
//
//   - state.go has the State of a call, and reports a late use. Package state stores the keys.
//   - restore.go reads the changelog, and compares the state with the offsets.
//   - layout.go blocks a partition if the topics' partition counts differ or change.
//   - join_tables.go warns of a join that misses rows of a compacted topic.
//   - reader.go decides whether this process may answer a read of the state.
//   - timers.go delivers due timers between batches. Package timers decides when they are due.
//   - state_room.go limits a batch, so that timers can fire before the state is full.
//   - timer_requests.go removes the timers that an operator skips.
//
// # Lag
//
//   - lag.go reports the lag of this process's partitions, and their waits for open transactions.
//   - lag_group.go reports the lag of the whole group, and how long it has stalled.
//
// The tests are in package worker_test. They use the API of package kafka, on the cluster of package kafkatest.
package worker
