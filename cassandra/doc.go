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
// A program that manages its own session takes the steps of Open separately. It calls [Connect] or [Configure], then [CreateSchema],
// and then [New].
//
// gocql sessions cannot share a host policy. To keep an existing session, give Open a copy of its configuration with a new policy:
//
//	func open(ctx context.Context, existing *gocql.ClusterConfig, cfg cassandra.Config) (*cassandra.Client, error) {
//		cluster := *existing
//		cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
//		return cassandra.Open(ctx, &cluster, cfg)
//	}
//
// Each process renews one row, by default four times per TTL, however many resources it holds. A renewal, a claim and a release
// each cost one lightweight transaction. A claim raises a counter atomically with the
// grant, so tokens strictly increase. A token also exceeds the time in Unix microseconds, so tokens keep rising after a crash, a
// restore or a dropped keyspace, and need 64 bits. Do not edit or truncate these tables while processes run.
//
// Leases expire by the servers' clocks, so Timing.Skew must bound the difference between any two of them. Beyond that
// bound, only the fence protects the data.
//
// # Fenced writes
//
// A [Journal] fences any partitions of unchanged tables. A [Fence] needs added columns, and writes to one partition in one request.
//
// # Proxies
//
// The contact point can be a port-forward or load balancer. If no node can be reached at its own address, the session connects
// through that proxy, unless you have set an AddressTranslator. The proxy stands in only for the nodes of its data centre, and under
// LOCAL_SERIAL it must not span several. It must not retry lightweight transactions, or an applied write can be reported as Stale.
// Run [Check] from a host that reaches the nodes directly.
//
// # Schema changes
//
// Fences, journals and sinks follow schema changes without a restart. Add a column or field before you deploy the code that writes
// it, because a field that a user-defined type lacks is silently left out. A gocqlx.UDT struct, or a MarshalUDT that refuses unknown
// names, fails once the type has a field that it lacks. So first deploy the Go field without using it, and then run ALTER TYPE.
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
// # Errors
//
// Invalid input and unsuitable tables match [ownership.ErrInvalid]. Errors that a call's own statements cause also
// match [ErrStatement]. A write that may have been applied matches [ownership.ErrUnknown].
package cassandra
