// Package cqlname has the names of Tenure's tables and columns on Cassandra. They are part of the stored format.
package cqlname

// The tables of a keyspace.
const (
	SessionTable   = "tenure_session"   // live processes
	OwnershipTable = "tenure_ownership" // grants and token counters
	MetaTable      = "tenure_meta"      // settings shared by all processes
	ShardTable     = "tenure_shards"    // grants and token counters of shard sets
	HintTable      = "tenure_hints"     // queues of waiters, members of shard sets, and recent releases
	JobTable       = "tenure_jobs"      // the last runs of scheduled jobs
	JournalTable   = "tenure_journal"   // the entries and checkpoints of journals
)

// The static columns of a fenced table.
const (
	FenceColumn      = "fence"       // bigint: the highest token
	FenceSeqColumn   = "fence_seq"   // bigint: the sequence number of the last batch
	FenceBatchColumn = "fence_batch" // uuid: the id of the last batch
)
