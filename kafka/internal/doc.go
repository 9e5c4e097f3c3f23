// Package internal groups the engines of package kafka, which itself has the exported types, their validation and the startup
// checks.
//
//   - Ownership has two modes. slotgroup is the slot mode, with renewals, rebalances and claims over a consumer group. lockqueue
//     is the queue mode. mode has what they share, and membership has the proofs of membership.
//   - claimlog is the claims log: tokens, queues and hints.
//   - txn is the transactional fence, and checkpoint is its checkpoints topic.
//   - worker is the engine of a Worker; its comment says where each behaviour is decided. fetch reads its input within the memory
//     budget, keyorder orders the concurrent calls of Handle, and timers decides when a timer fires.
//   - state is a partition's state and its restore, and changelog reads a compacted topic up to a barrier.
//   - kclient builds franz-go clients from a user's options, and txnclient sends the requests of transactions and offsets.
//   - groupinfo describes the members of a group, slotname names slots, and acl finds the permissions that a client lacks.
//   - simulation tests whole services under random faults, and kafkatest has the fake cluster of the tests.
//
// The files offline*.go in these packages are the engine of package workertest.
package internal
