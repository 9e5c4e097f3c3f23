package mutants

const (
	checkpointWriter = "kafka/internal/txn/writer_checkpoint.go"
	checkpointRead   = "kafka/internal/checkpoint/read.go"
	outboxRelay      = "examples/sql/outbox/relay.go"
)

// The tests in integration/outbox need PostgreSQL.
var checkpointMutants = []mutant{
	{"a checkpoint commits before its records", checkpointWriter, []string{
		"verdict, err := w.Commit(", "w.Commit(ctx, nil, nil, record)\nverdict, err := w.Commit(",
	}, "TestCheckpointCommitsWithItsRecords", ""},
	{"a checkpoint is written from a discarded state", checkpointWriter, []string{
		"writeguard.Write(ctx,", "writeguard.Write(nil,",
	}, "TestCheckpointWritesUseTheRequestsGuard", ""},
	{"a lost checkpoint reads as empty", checkpointWriter, []string{
		"else if expected {", "else if expected && false {",
	}, "TestCheckpointLossIsSeenByANewProcess", ""},
	{"a written checkpoint is not noted in the claims log", checkpointWriter, []string{
		"if verdict == fence.Accepted {", "if false {",
	}, "TestCheckpointLossIsSeenByANewProcess", ""},
	{"a read does not add a checkpoint's missing note", checkpointWriter, []string{
		"if found {\n\t\t\tw.noteCheckpoint(ctx)", "if found {",
	}, "TestCheckpointThatWasOnlyReadCanBeLost", ""},
	{"checkpoints are read up to the last stable offset", checkpointRead, []string{
		"value, err := t.readUpTo(", "end, _ = t.client.ListOffset(ctx, t.at, -1, -1, 1)\nvalue, err := t.readUpTo(",
	}, "TestCheckpointWaitsForAnOpenTransaction", ""},
	{"a cached checkpoint needs no barrier", checkpointRead, []string{
		"cached := c.next.Load()", "cached := c.next.Load()\nif cached > 0 { return t.readUpTo(ctx, c, caller, cached) }",
	}, "TestCheckpointShowsTheOutcomeOfAnUnknownWrite", ""},
	{"cached checkpoints outlast a truncation", checkpointRead, []string{
		"if end <= cached {", "if cached < 0 {",
	}, "TestCheckpointCacheEndsWhenTheLogIsTruncated", ""},
	{"cached checkpoints outlast their topic", checkpointRead, []string{
		"now != c.identity", "now.start != c.identity.start",
	}, "TestCheckpointCacheEndsWithItsTopic", ""},
	{"cached checkpoints outlast deleted records", checkpointRead, []string{
		"now != c.identity", "now.topicID != c.identity.topicID",
	}, "TestCheckpointCacheEndsWhenRecordsAreDeleted", ""},
	{"a checkpoint's wait for a transaction is a stall", checkpointRead, []string{
		"Store(!waiting)", "Store(true)",
	}, "TestCheckpointWaitsForAnOpenTransaction", ""},
	{"each read of a checkpoint is progress", "kafka/internal/checkpoint/caller.go", []string{
		"var reporting", "c.Tenure.Progress()\nvar reporting",
	}, "TestRepeatedCheckpoints", ""},
	{"a relay publishes a batch that is not durable", "examples/sql/outbox/relay.go", []string{
		"'on'", "'off'",
	}, "TestBatchIsDurable", "integration/outbox"},
	{"failing fetches of checkpoints are progress", checkpointRead, []string{
		"Store(!waiting)", "Store(false)",
	}, "TestCheckpointThatCannotFetchStalls", ""},
	{"a checkpoint's version is ignored", "kafka/internal/checkpoint/record.go", []string{
		"if !known {", "if !known && false {",
	}, "TestCheckpointOfAnotherVersionIsRefused", ""},
	{"checkpoints go to a topic with retention", "kafka/checkpoint.go", []string{
		"return ensureCompactedTopic(", "return func(error) error { return nil }(ensureCompactedTopic(", "ShortLog())...)", "ShortLog())...))",
	}, "TestCheckpointsTopicMustBeCompacted", ""},
	{"the fence of shards closes before their drain", "kafka/shards_member.go", []string{
		"_ = m.member.Close(leaving)", "m.fence.close()\n_ = m.member.Close(leaving)",
	}, "TestShardsShareAFenceUntilTheirDrainEnds", ""},
	{"the relay deletes up to its highest id", outboxRelay, []string{
		"DELETE FROM outbox WHERE id = ANY", "DELETE FROM outbox WHERE id <= ANY",
	}, "TestLateCommitIsNeitherLostNorAwaited", "integration/outbox"},
	{"a former relay deletes an unpublished batch", outboxRelay, []string{
		"number = %d)::bigint[])`", "number <> %d + 1)::bigint[])`",
	}, "TestWrongCheckpointChangesNothing", "integration/outbox"},
	{"a former relay replaces the batch", outboxRelay, []string{
		"number = %d AND EXISTS", "number <> %d + 1 AND EXISTS",
	}, "TestWrongCheckpointChangesNothing", "integration/outbox"},
	{"the relay accepts a checkpoint of another database", outboxRelay, []string{
		"if number != published+1 {", "if false {",
	}, "TestWrongCheckpointChangesNothing", "integration/outbox"},
	{"the outbox does not lock a key", "examples/sql/outbox/outbox.go", []string{
		"pg_advisory_xact_lock(hashtextextended", "(hashtextextended",
	}, "TestRowsOfAKeyFollowTheirCommits", "integration/outbox"},
}
