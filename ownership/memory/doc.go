// Package memory implements ownership inside one process, for tests and single-node programs. It stores nothing
// durably and excludes only goroutines of this process.
//
// [New] returns a [lease.Ownership], and [Shards] a backend for shard sets. To simulate several processes, give
// each a [Store.Client] of one [Store]. Each client can inject its own faults: lost requests, lost or late
// responses, and outages.
//
// [NewControlled] also returns a [Control], with which a test forces doubt, loss or takeover. To make a Cassandra
// fence refuse the old owner, install the new token with TakeOverAs; package cassandra/cqlfake has an example.
package memory
