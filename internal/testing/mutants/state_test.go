package mutants

const (
	stateRestore  = "kafka/internal/state/restore.go"
	stateReplay   = "kafka/internal/state/replay.go"
	diagnosis     = "kafka/internal/state/diagnosis.go"
	stateTable    = "kafka/internal/state/table.go"
	stateStore    = "kafka/internal/state/store.go"
	workerRestore = "kafka/internal/worker/restore.go"
	alignedCommit = "kafka/internal/worker/aligned_commit.go"
	fetchJoin     = "kafka/internal/fetch/join.go"
)

var stateMutants = []mutant{
	{"a restore ends at the last stable offset", "kafka/internal/changelog/reader.go", []string{"return from, ErrOpenTransaction", "return response.HighWatermark, nil"}, "TestRestoreWaitsForAnOpenTransaction", ""},
	{"a restore reads aborted changes", "kafka/internal/changelog/reader.go", []string{"kgo.ReadCommitted()", "kgo.ReadUncommitted()"}, "TestRestoreWaitsForAnOpenTransaction", ""},
	{"a restore has no barrier", stateRestore, []string{"changelog.Barrier(s.at, log.Commit)", "int64(1), ctx.Err()"}, "TestLongRestore", ""},
	{"a restore begins before its offset is stable", "kafka/internal/txnclient/offsets.go", []string{", RequireStable: stable", ""}, "TestRestoreIncludesALateChange", ""},
	{"a takeover leaves the transaction of a joined topic open", "kafka/internal/worker/takeover.go", []string{"p.inputs[1:]", "p.inputs[:0]"}, "TestTakeoverAbortsTheTransactions", ""},
	{"a restore that has missed a tombstone is not repeated", stateRestore, []string{"s.current || repeated", "true || repeated"}, "TestRestoreThatMisses", ""},
	{"a restore ignores tombstones", stateReplay, []string{"newWrite(r.Key, r.Value)", "newWrite(r.Key, append([]byte{}, r.Value...))"}, "TestStateSurvivesARestart", ""},
	{"a replay has no limit", stateReplay, []string{"total > b.Max/2", "false"}, "TestStateThatFitsIsRestored", "kafka/internal/state"},
	{"a replay forgets the keys that it has dropped", stateReplay, []string{"s.pass.deferred == 0", "true"}, "TestStateThatFitsIsRestored", "kafka/internal/state"},
	{"a late use of a State is not reported", "kafka/internal/worker/state.go", []string{"s.ended.Load()", "false"}, "TestStateThatIsUsedAfterItsCall", ""},
	{"a restore is a stall", "kafka/internal/worker/partition.go", []string{"err, _ := receive(context.Background(), p, done)", "err := <-done"}, "TestLongRestore", ""},
	{"a restart does not read an unknown commit", stateRestore, []string{"s.current && s.content == expected", "s.next > 0"}, "TestUnknownCommitIsRead", ""},
	{"a restart keeps the state of a recreated changelog", stateRestore, []string{"s.topicID != log.TopicID", "false"}, "TestChangelogThatIsRecreated", ""},
	{"a commit goes to a recreated changelog", "kafka/internal/worker/layout.go", []string{"is != p.layout", "is.partitions != p.layout.partitions"}, "TestChangelogThatIsRecreated", ""},
	{"a commit uses metadata that is older than its records", "kafka/internal/fetch/fresh_topics.go", []string{"After(t)", "After(t.Add(-5 * time.Second)) && f.fresh.topics[f.stateTopic].Partitions > 0"}, "TestAddedPartitionsBlock", ""},
	{"a restored state is not compared with its offsets", diagnosis, []string{"case r.Content == expected:", "case true:"}, "TestStateThatDoesNotMatch/recreated", ""},
	{"only the keys of a restored state are counted", diagnosis, []string{"r.Content == expected:", "r.Keys == expected.Keys:"}, "TestStateThatDoesNotMatch/another", ""},
	{"state without an offset is used", diagnosis, []string{"changed == nil && final", "final"}, "TestStateThatDoesNotMatch/expired", ""},
	{"the reset of one joined offset goes unnoticed", diagnosis, []string{"case agreed && ", "case "}, "TestStateThatDoesNotMatch/reset_joined", ""},
	{"a restart forgets the offset of a blocked state", "internal/records/sinkctl/status.go", []string{"return s.LastState", "return map[bool]LastState{true: s.LastState}[s.Change == nil]"}, "TestPrintedCommandRepairsAState/deleted", "cmd/tenure"},
	{"the offset of a crashed owner counts as exact", "internal/records/partition/last_state.go", []string{" && s.step == stopped", ""}, "TestStateWithoutAnExactRemedy/crash", "cmd/tenure"},
	{"the offset before an unknown commit counts as exact", "kafka/internal/worker/target.go", []string{"p.store.IsCurrent()", "true"}, "TestOffsetBeforeAnUnknownCommit", ""},
	{"a seek is printed for another state", diagnosis, []string{"final := intact && ", "final := "}, "TestStateWithoutAnExactRemedy/changed", "cmd/tenure"},
	{"a seek is printed after a release without state", "internal/records/partition/last_state.go", []string{"last.Final = false", ""}, "TestStateWithoutAnExactRemedy/release", "cmd/tenure"},
	{"the printed seek leaves a joined topic behind", "kafka/internal/worker/target.go", []string{"other == in || !seeks", "other == in || !seeks || exact"}, "TestPrintedCommandRepairsAState/^join", "cmd/tenure"},
	{"one seek unblocks a whole join", "kafka/internal/worker/target.go", []string{" || other.hasMirroredState()", ""}, "TestWorkerNamesAMove/translated", "cmd/tenure"},
	{"a group starts on another group's changelog", diagnosis, []string{"r.FirstGroup != r.Group", "false"}, "TestPrintedSetting/empty_shared", "cmd/tenure"},
	{"an empty state runs on a misspelt changelog", diagnosis, []string{"(r.Content != expected || r.Keys == 0)", "r.Content != expected"}, "TestPrintedSetting/empty_misspelt", "cmd/tenure"},
	{"a translated offset keeps its state", diagnosis, []string{"case mirrored != nil:", "case false:"}, "TestWorkerNamesAMove/translated", "cmd/tenure"},
	{"a barrier ends the block of a translated offset", "kafka/internal/worker/commit.go", []string{"if in.hasMirroredState() {", "if false {"}, "TestWorkerNamesAMove/translated", "cmd/tenure"},
	{"a sink takes a move for a recreated topic", "internal/sinks/sinkpos/change.go", []string{"case p.Cluster == log.cluster,", "case true,"}, "TestSinkWithoutAnExactRemedy/move", "cmd/tenure"},
	{"a mirrored checkpoint is not reported", "kafka/internal/checkpoint/read.go", []string{"last.cluster != c.identity.cluster", "false"}, "TestCheckpointFromAnotherCluster", "kafka"},
	{"two groups split a new changelog", workerRestore, []string{"first.Group, r.FirstGroup", "r.FirstGroup, first.Group"}, "TestPartitionZeroDecides", ""},
	{"a cancel accepts a state", "kafka/internal/worker/target.go", []string{" || request.Action == sinkctl.Cancel", ""}, "TestStateThatDoesNotMatch/another", ""},
	{"state ignores added partitions", diagnosis, []string{"case r.BuiltFor != r.Partitions:", "case false:"}, "TestAddedPartitionsBlock", ""},
	{"a successor commits under a final status", "internal/records/partition/last_state.go", []string{"l.mayBeFinal.Store(true)", ""}, "TestPrintedCommandRepairsAStateExactly/successor", "cmd/tenure"},
	{"a blocked partition waits for a status that stays final", "internal/records/partition/last_state.go", []string{" && l.snapshot().change == nil", ""}, "TestPrintedCommandRepairsAStateExactly/deleted_group", "cmd/tenure"},
	{"an added partition starts with an empty state", workerRestore, []string{"count = last.Note.State.Partitions", "_ = last"}, "TestAddedPartitionsBlock", ""},
	{"state of a later format is used", workerRestore, []string{"expected.Version > state.LatestVersion", "false"}, "TestStateOfALaterFormat", ""},
	{"a restore exceeds the limit", stateReplay, []string{"s.Clear()\n\t\t\treturn err", ""}, "TestRestoreStopsAtTheLimit", ""},
	{"a commit exceeds the limit", stateStore, []string{"max(s.content.Bytes, result.Bytes)", "s.content.Bytes"}, "TestFullStateBlocks", ""},
	{"an ended tenure keeps its share of the limit", "kafka/internal/worker/run.go", []string{"p.store.Clear()", ""}, "TestEndedTenureFrees", ""},
	{"a changelog with retention is accepted", "kafka/compacted_topic.go", []string{"; known {", "; false && known {"}, "TestStateConfigFaults", ""},
	{"the partitioner places the changes", "kafka/internal/txn/writer_records.go", []string{"-call.internal", ""}, "TestChangelogIgnoresThePartitioner", ""},
	{"a failed attempt changes the state", "kafka/internal/worker/handler_state.go", []string{"result.Err == nil", "true"}, "TestFailedAttemptLeavesNoState", ""},
	{"an aborted transaction changes the state", stateStore, []string{"verdict != fence.Accepted || ", ""}, "TestDeadLetterLeavesNoState", ""},
	{"results that have read a dead letter's state are committed", "kafka/internal/worker/handler.go", []string{"len(first.Writes) > 0", "false"}, "TestDeadLetterLeavesNoState", ""},
	{"records are handled again with their own writes", "kafka/internal/worker/handler.go", []string{"h.p.store.DropUncommitted()", ""}, "TestDeadLetterLeavesNoState", ""},
	{"concurrent calls use each other's keys", "kafka/internal/worker/handler_state.go", []string{"h.cfg.Concurrency > 1", "false"}, "TestMisusedState", ""},
	{"records without a key change their state at once", "kafka/internal/keyorder/keys.go", []string{" || w.cfg.OrderNilKeys", ""}, "TestRecordsWithoutAKey", ""},
	{"Work continues after a failed commit", alignedCommit, []string{"p.setFailed(earlierCommitError(err))", ""}, "TestWorkCannotContinue", ""},
	{"a transaction has only the first topic's offset", alignedCommit, []string{"at.Joined = offsets[1:]", ""}, "TestCommitCoversTheEarlierRecords", ""},
	{"a commit covers later records of another topic", fetchJoin, []string{"j.uncommitted[:records]", "j.uncommitted"}, "TestCommitCoversTheEarlierRecords", ""},
	{"a join does not wait for a backlog", fetchJoin, []string{" || s.hasBacklog()", ""}, "TestBacklogIsMerged", ""},
	{"a join stops waiting for a slow backlog", "kafka/internal/fetch/join_recheck.go", []string{"found || err != nil", "found && false"}, "TestBacklogIsMerged", ""},
	{"a join waits for expired records", "kafka/internal/fetch/join_recheck.go", []string{"s.emptyRange = offsetRange{from, end}", ""}, "TestJoinDoesNotWaitForExpired", ""},
	{"an added partition starts at its end", "kafka/internal/worker/start_offset.go", []string{"case isNew:", "case isNew && false:"}, "TestPartitionThatWasAdded", ""},
	{"members with other topics share a group", "kafka/worker.go", []string{"w.cfg.protocol()", `""`}, "TestMemberWithOtherTopics", ""},
	{"a record is named in the wrong topic", "internal/records/partition/state.go", []string{"recordInput != input", "false"}, "TestRecordOfAJoinedTopic", ""},
}
