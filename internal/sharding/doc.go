// Package sharding groups the decisions on which process runs a shard or a partition, and on what happens when that work fails.
//
//   - plan decides which member should own which shard.
//   - supervise retries failing work, and decides when it moves to another member.
//   - quarantine finds the shard or partition that crashes its process, and holds it back.
//   - probation makes a process wait for work after a crash.
//   - shardset is the contract between package shard and the adapters, and leased implements it on a lease store.
package sharding
