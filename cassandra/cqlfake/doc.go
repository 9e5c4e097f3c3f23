// Package cqlfake is an in-process Cassandra server for tests. It implements version 4 of the native protocol, so
// unmodified gocql and gocqlx connect to it, in memory or over loopback. A test can inject faults and move the nodes'
// clocks. The fake has no replication and no Paxos, so a passing test is no evidence of safety.
//
// # Usage
//
// [Start] creates a cluster for a test, and [Cluster.ClusterConfig] returns the gocql configuration for it:
//
//	cluster := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
//	cfg := cassandra.Config{Keyspace: "app", Owner: "test", Replication: map[string]int{"datacenter1": 3}}
//	db, err := cassandra.Connect(t.Context(), cluster.ClusterConfig(), cfg)
//	if err != nil {
//		t.Fatal(err)
//	}
//	defer db.Close()
//	if err := cassandra.CreateSchema(t.Context(), db, cfg); err != nil {
//		t.Fatal(err)
//	}
//
// [Cluster.Inject] drops a request before or after its execution, delays it, or answers it with an error such as a
// timeout. [Cluster.Observe] reports every request. [Options.Users] and [Options.Permissions] configure authentication
// and authorization, and CREATE ROLE, GRANT and REVOKE change them.
//
// # Clocks
//
// Each [Node] has its own clock, which [Node.Advance] moves, so two coordinators can disagree about what has expired.
// Advance does not move the test process's clock. An owner whose session has expired on the nodes therefore stays Held
// until its next renewal. If a fence refuses its write before then, ownership.Run returns the fence.StaleError. A
// process that was really paused sees that its deadline has passed, and Run acquires the resource again instead.
//
// Tombstones are kept for the table's gc_grace_seconds, measured by the slowest clock, and may then be purged. As on a
// real server, a write with a timestamp older than a purged tombstone is then visible.
//
// # Timestamps
//
// The nodes assign strictly increasing write timestamps, so the later of two writes wins, whatever the clocks show.
// This needs gocql's DefaultTimestamp to be off, which [Cluster.Configure] and ClusterConfig ensure. Turn it off
// yourself in any other configuration. Otherwise gocql sends the process's time with plain writes, with two effects:
//
//   - After a node's clock was moved, a plain write can hide a later conditional write, or be hidden by an earlier one.
//   - While time stands still, two plain writes have the same timestamp, so a deletion or the greater value wins.
//
// # Use with testing/synctest
//
// An in-memory cluster works inside a synctest bubble, where waiting for a TTL takes no real time. Some of gocql's goroutines outlive
// their session, and a bubble ends only when all its goroutines have. ScyllaDB's fork can hang or panic in a bubble, so run it in
// real time. With gocql, follow these steps:
//
//  1. Create the cluster inside the bubble.
//  2. Sleep for a millisecond before you close a session.
//  3. Close all sessions, and then sleep for an hour before the bubble ends.
//
// # Differences from Cassandra
//
// Only real servers show the effects of replication and concurrency.
//
//   - Replication: all nodes of a [Cluster] coordinate one copy of the data. Nothing is stale, repaired, hinted or lost.
//   - Paxos: conditional statements run one at a time. They never contend, time out or stop halfway, unless a [Fault]
//     says so.
//   - Timestamps: a conditional write always wins over an earlier plain write. A real server gives it a timestamp in
//     whole milliseconds, so a plain write in the same millisecond can hide it although it was applied. Never mix both
//     kinds of write on one row of a real cluster. The fake also loses no write because a node's clock is behind.
//   - Consistency levels have no effect: ONE, QUORUM and SERIAL read the same data, and a stopped node makes none of
//     them unavailable.
//   - Storage: there is no batch log, read repair, compaction or disk, so Close discards all data. Where a real server's
//     answer depends on flushes, the fake behaves like a server that flushes only on ALTER TABLE.
//   - Most compaction options are not validated, so a real server may refuse a table that the fake accepts.
//   - Batches and mutations have no size limit, and there are no guardrails.
//
// # Unsupported features
//
// An unsupported statement fails with an error that says so.
//
//   - Schema: secondary indexes, materialized views, triggers, user-defined functions and types, vectors and custom types.
//   - Statements: counter updates, arithmetic, JSON, GROUP BY, CAST, SUM and AVG of types other than integers up to
//     bigint, and TTL and WRITETIME of non-frozen collections.
//   - Access control: CREATE USER, LIST, roles granted to roles, permissions on anything but keyspaces and tables, and
//     the tables of system_auth.
//   - Protocol: versions 3 and 5, compression, TLS, tracing, warnings and topology events.
package cqlfake
