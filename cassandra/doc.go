// Package cassandra provides leader election, distributed locks and shard ownership on Apache Cassandra, and fences
// the tables that owners write to. Both use lightweight transactions.
//
// Most programs need three steps:
//
//  1. Connect with [Open].
//  2. Own a resource with [ownership.Run], [ownership.WithLock], schedule.Run or shard.Run.
//  3. Call [Fence.TakeOver] on the result of [Client.Fence], and then [Writer.Write].
//
// It supports Cassandra 4.0, 4.1 and 5.0. Use three or more replicas, NTP and
// preferably paxos_variant v2. [Check] verifies all of these. ScyllaDB is refused.
//
// # Ownership
//
// [Open] connects, creates the missing tables and returns a [Client]. The client is an [ownership.Ownership], and provides
// fences and journals with the settings of the same [Config].
//
// A program that manages its own session takes the steps of Open separately. [Connect] or [Configure] install a host policy that avoids Paxos
// contention and frozen nodes, and a dialer that keeps a write that times out from corrupting rows. Whatever can write refuses any
// other session. [CreateSchema] creates the tables, and [New] returns an ownership on them.
//
// gocql sessions cannot share a host policy. To keep an existing session, give Open a copy of its configuration with a new policy:
//
//	func open(ctx context.Context, existing *gocql.ClusterConfig, cfg cassandra.Config) (*cassandra.Client, error) {
//		cluster := *existing
//		cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
//		return cassandra.Open(ctx, &cluster, cfg)
//	}
//
// Each process renews one row, however many resources it holds. A claim raises a counter atomically with the
// grant, so tokens strictly increase. A token also exceeds the time in Unix microseconds, so tokens keep rising after a crash, a
// restore or a dropped keyspace, and need 64 bits. Do not edit or truncate these tables while processes run.
//
// Leases expire by the servers' clocks, so Timing.Skew must bound the difference between any two of them. Beyond that
// bound, only the fence protects the data.
//
// # Fenced writes to unchanged tables
//
// A [Journal] commits each write to a fenced log, and then applies it. The tables need no extra columns, and one write can
// change several partitions and tables atomically. It refuses conditions, counter tables and the elements of non-frozen lists.
//
// # Fenced writes to one partition
//
// A [Fence] needs only one request for each write, and accepts conditions. It stores the highest token of each partition in
// static columns. A new owner calls [Fence.TakeOver], reads with [Writer.Query], and writes with [Writer.Write]. A late write
// by the previous owner fails with a [fence.StaleError]. [Writer.Do] also deduplicates by an operation id.
//
// Never write to a fenced table directly, truncate it or delete a partition. A default TTL is safe, but the server
// scans to a partition's first live row on every write, so tombstones there slow writes and finally cause
// [ErrTombstones]. It does not scan a table that has the columns of [AddOperationColumns].
//
// # Adopting the fence on a live table
//
//  1. Deploy readers that name their columns. After ALTER TABLE, a running SELECT * on a session that did not go
//     through [Configure] can return the token as another column's value, without an error.
//  2. Make readers skip rows with a null clustering key. A fenced partition without rows returns one such row.
//  3. Execute the statement from [AddColumns].
//  4. Convert all writers, with FenceConfig.Observe set, and watch the observed verdicts.
//  5. Unset Observe.
//
// docs/operations/adopting.md in the repository explains each step. [fence.NewLogHook] logs an observed verdict as "fence: would have
// been ...". The write was applied, and the error says why enforcement would have refused it:
//
//   - [fence.StaleError]: a previous owner wrote after the takeover.
//   - [ErrRival]: two writers use one token, or a stale write was applied between two of the owner's writes.
//   - [ErrFenceGone]: something has deleted the partition, and the fence with it.
//   - [ownership.NotHeldError]: work has continued after its tenure.
//
// # Changes of the replication
//
// Locks, shard sets and jobs each record the keyspace's replication. After a change, a process repairs their tables by reading them at
// ALL. It does not repair your tables or the journal, so follow docs/operations/changes.md.
//
//   - After one step from an odd number, as from 3 to 4 or 2, it repairs in the background, and claims continue.
//   - If the removed replicas can form a quorum, as from 3 to 1 or from 5 to 2, it stops claiming.
//   - After any other change, as from 1 to 3, 2 to 3 or 5 to 3, claims wait for the repair, which needs every replica.
//
// Steps that no process has repaired add up. Replicas are counted by data centre, so a move to another one removes all of them.
//
// # Requests that a driver's observer sees
//
// To notice schema changes, fences and journals read the schema version: at each takeover, for each journal entry, before they
// refuse a value, and for a fenced batch that a change could silently affect. The version appears as a comment in their statements.
//
// A journal stores all concurrent writes as one entry. It validates the entry in a batch that deliberately fails, commits it in one
// lightweight transaction, applies it in unlogged batches, and marks it as applied. A plain write can store a large entry first.
// The write timestamps follow the server's clock to within a second, but their order depends on no clock.
//
// # Errors
//
// Invalid input and unsuitable tables match [ownership.ErrInvalid]. Errors that a call's own statements cause also
// match [ErrStatement]. A write that may have been applied matches [ownership.ErrUnknown].
package cassandra
