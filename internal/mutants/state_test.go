package mutants

const (
	stateRestore  = "kafka/internal/state/restore.go"
	stateReplay   = "kafka/internal/state/replay.go"
	stateStore    = "kafka/internal/state/store.go"
	workerRestore = "kafka/worker_restore.go"
	alignedCommit = "kafka/worker_aligned_commit.go"
	fetchJoin     = "kafka/internal/fetch/join.go"
)

var stateMutants = []mutant{
	{"a restore ends at the last stable offset", "kafka/internal/changelog/reader.go", []string{"return from, ErrOpenTransaction", "return response.HighWatermark, nil"}, "TestRestoreWaitsForAnOpenTransaction", ""},
	{"a restore reads aborted changes", "kafka/internal/changelog/reader.go", []string{"kgo.ReadCommitted()", "kgo.ReadUncommitted()"}, "TestRestoreWaitsForAnOpenTransaction", ""},
	{"a restore has no barrier", stateRestore, []string{"changelog.Barrier(s.at, log.Commit)", "int64(1), ctx.Err()"}, "TestLongRestore", ""},
	{"a restore begins before its offset is stable", "kafka/internal/txnclient/offsets.go", []string{", RequireStable: stable", ""}, "TestRestoreIncludesALateChange", ""},
	{"a takeover leaves the transaction of a joined topic open", "kafka/worker_takeover.go", []string{"p.inputs[1:]", "p.inputs[:0]"}, "TestTakeoverAbortsTheTransactions", ""},
	{"a restore that has missed a tombstone is not repeated", stateRestore, []string{"s.current || repeated", "true || repeated"}, "TestRestoreThatMisses", ""},
	{"a restore ignores tombstones", stateReplay, []string{"newWrite(r.Key, r.Value)", "newWrite(r.Key, append([]byte{}, r.Value...))"}, "TestStateSurvivesARestart", ""},
	{"a replay has no limit", stateReplay, []string{"total > b.Max/2", "false"}, "TestStateThatFitsIsRestored", "kafka/internal/state"},
	{"a replay forgets the keys that it has dropped", stateReplay, []string{"s.pass.deferred == 0", "true"}, "TestStateThatFitsIsRestored", "kafka/internal/state"},
	{"a late use of a State is not reported", "kafka/state.go", []string{"s.ended.Load()", "false"}, "TestStateThatIsUsedAfterItsCall", ""},
	{"a restore is a stall", "kafka/worker_partition.go", []string{"err, _ := receive(context.Background(), p, done)", "err := <-done"}, "TestLongRestore", ""},
	{"a restart does not read an unknown commit", stateRestore, []string{"s.current && s.content == expected", "s.next > 0"}, "TestUnknownCommitIsRead", ""},
	{"a restart keeps the state of a recreated changelog", stateRestore, []string{"s.topicID != log.TopicID", "false"}, "TestChangelogThatIsRecreated", ""},
	{"a commit goes to a recreated changelog", "kafka/worker_layout.go", []string{"is != p.layout", "is.partitions != p.layout.partitions"}, "TestChangelogThatIsRecreated", ""},
	{"a commit uses metadata that is older than its records", "kafka/internal/fetch/fresh_topics.go", []string{"After(t)", "After(t.Add(-5 * time.Second)) && f.fresh.topics[f.stateTopic].Partitions > 0"}, "TestAddedPartitionsBlock", ""},
	{"a restored state is not compared with its offsets", workerRestore, []string{" && restored.Content == expected.Content", ""}, "TestStateThatDoesNotMatch/recreated", ""},
	{"only the keys of a restored state are counted", workerRestore, []string{"restored.Content == expected.Content", "restored.Keys == expected.Keys"}, "TestStateThatDoesNotMatch/another", ""},
	{"state without an offset is used", workerRestore, []string{"matches := ", "matches := expected.Version == 0 || "}, "TestStateThatDoesNotMatch/expired", ""},
	{"the reset of one joined offset goes unnoticed", workerRestore, []string{"agreed && ", ""}, "TestStateThatDoesNotMatch/reset_joined", ""},
	{"a cancel accepts a state", "kafka/worker_target.go", []string{" || request.Action == sinkctl.Cancel", ""}, "TestStateThatDoesNotMatch/another", ""},
	{"state ignores added partitions", workerRestore, []string{"case restored.Partitions != p.layout.partitions:", "case false:"}, "TestAddedPartitionsBlock", ""},
	{"an added partition starts with an empty state", workerRestore, []string{"count = note.State.Partitions", "_ = note"}, "TestAddedPartitionsBlock", ""},
	{"state of a later format is used", workerRestore, []string{"expected.Version > state.Version", "false"}, "TestStateOfALaterFormat", ""},
	{"a restore exceeds the limit", stateReplay, []string{"s.Clear()\n\t\t\treturn err", ""}, "TestRestoreStopsAtTheLimit", ""},
	{"a commit exceeds the limit", stateStore, []string{"max(s.content.Bytes, result.Bytes)", "s.content.Bytes"}, "TestFullStateBlocks", ""},
	{"an ended tenure keeps its share of the limit", "kafka/worker_run.go", []string{"p.store.Clear()", ""}, "TestEndedTenureFrees", ""},
	{"a changelog with retention is accepted", "kafka/compacted_topic.go", []string{"known && policy", "false && known && policy"}, "TestStateConfigFaults", ""},
	{"the partitioner places the changes", "kafka/internal/txn/writer_records.go", []string{"-call.internal", ""}, "TestChangelogIgnoresThePartitioner", ""},
	{"a failed attempt changes the state", "kafka/handler_state.go", []string{"result.Err == nil", "true"}, "TestFailedAttemptLeavesNoState", ""},
	{"an aborted transaction changes the state", stateStore, []string{"verdict != fence.Accepted || ", ""}, "TestDeadLetterLeavesNoState", ""},
	{"results that have read a dead letter's state are committed", "kafka/handler.go", []string{"len(first.Writes) > 0", "false"}, "TestDeadLetterLeavesNoState", ""},
	{"records are handled again with their own writes", "kafka/handler.go", []string{"h.p.store.DropUncommitted()", ""}, "TestDeadLetterLeavesNoState", ""},
	{"concurrent calls use each other's keys", "kafka/handler_state.go", []string{"h.cfg.Concurrency > 1", "false"}, "TestMisusedState", ""},
	{"records without a key change their state at once", "kafka/internal/keyorder/keys.go", []string{" || w.cfg.OrderNilKeys", ""}, "TestRecordsWithoutAKey", ""},
	{"Work continues after a failed commit", alignedCommit, []string{"p.setFailed(earlierCommitError(err))", ""}, "TestWorkCannotContinue", ""},
	{"a transaction has only the first topic's offset", alignedCommit, []string{"at.Joined = offsets[1:]", ""}, "TestCommitCoversTheEarlierRecords", ""},
	{"a commit covers later records of another topic", fetchJoin, []string{"j.uncommitted[:records]", "j.uncommitted"}, "TestCommitCoversTheEarlierRecords", ""},
	{"a join does not wait for a backlog", fetchJoin, []string{" || s.buffer.fetched < s.knownEnd", ""}, "TestBacklogIsMerged", ""},
	{"a join stops waiting for a slow backlog", "kafka/internal/fetch/join_recheck.go", []string{"found || err != nil", "found && false"}, "TestBacklogIsMerged", ""},
	{"a join waits for expired records", "kafka/internal/fetch/join_recheck.go", []string{"s.knownEnd = 0", ""}, "TestJoinDoesNotWaitForExpired", ""},
	{"an added partition starts at its end", "kafka/worker_start_offset.go", []string{">= former", "> former"}, "TestPartitionThatWasAdded", ""},
	{"members with other topics share a group", "kafka/worker.go", []string{"w.cfg.protocol()", `""`}, "TestMemberWithOtherTopics", ""},
	{"a record is named in the wrong topic", "internal/partition/state.go", []string{"recordInput != input", "false"}, "TestRecordOfAJoinedTopic", ""},
}
