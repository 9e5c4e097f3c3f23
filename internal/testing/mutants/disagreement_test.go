package mutants

const (
	disagreementFile = "internal/sinks/sinkrun/disagreement.go"
	auditFile        = "internal/sinks/sinkrun/audit.go"
	peerAuditFile    = "internal/sinks/sinkrun/audit_peers.go"
)

// disagreementMutants break the comparison of a sink's database with its group.
var disagreementMutants = []mutant{
	{"a missing position starts at the group's offset", openReaderFile, []string{"if lostOffset > 0 {", "if lostOffset < 0 {"}, "TestMissingPositionBlocksUntilASeek", ""},
	{"Config.Accept accepts a missing position", "internal/sinks/sinkrun/write.go", []string{"case sinkpos.Missing:", `case "":`}, "TestMissingPositionBlocksUntilASeek", ""},
	{"a sink's commit has no mark", "kafka/internal/worker/sink_control.go", []string{"Sink: sinkctl.NewMark(stored)", ""}, "TestEvidenceOfAMissingPosition/only_the_mark", ""},
	{"an idle partition's offset stays without a mark", "internal/sinks/sinkrun/write.go", []string{"if stored == committed {", "if stored == committed || stored.Next == t.p.Start() {"}, "TestUnmarkedOffsetGetsItsMark", ""},
	{"a mark counts for another offset", "internal/records/sinkctl/disagreement.go", []string{" || m.Next != offset", ""}, "TestEvidenceOfAMissingPosition/reset_that_keeps", ""},
	{"a sink's last status is ignored", "internal/records/partition/loop.go", []string{"\tl.inheritPosition()\n", ""}, "TestEvidenceOfAMissingPosition/only_the_status", ""},
	{"an outage erases the last status's position", "internal/records/partition/state.go", []string{"status.LastPosition = s.inherited", ""}, "TestEvidenceOfAMissingPosition/status_before", ""},
	{"a Worker's status blocks a sink", "internal/records/partition/state.go", []string{"!previous.Worker && ", ""}, "TestEvidenceOfAMissingPosition/Worker", ""},
	{"an earlier topic's commit blocks a sink", disagreementFile, []string{"committed.TopicID == sinkpos.FormatID(t.p.TopicID())", "true"}, "TestEvidenceOfAMissingPosition/recreated", ""},
	{"a missing position is accepted before a commit without a mark", disagreementFile, []string{"return max(offset, t.p.Start())", "return offset"}, "TestEvidenceOfAMissingPosition/later_commit", ""},
	{"the block of a missing position is stored", "internal/sinks/sinkpos/inspect.go", []string{"change.Kind == Missing || ", ""}, "TestMissingPositionIsNotStored", ""},
	{"a seek from a missing position repeats the keys' records", "internal/sinks/sinkpos/request.go", []string{" && (change == nil || change.Kind != Missing)", ""}, "TestSeekAfterLostOffsetTableRepeatsNothing", ""},
	{"an earlier position is not reported", disagreementFile, []string{"\tt.reportBehind(ctx, *stored)\n", ""}, "TestRestoreUnderAStoppedSink", ""},
	{"attempts with one backup count as recurring", disagreementFile, []string{"last.Count == 0 || last.Stored != found.Stored && last.Committed != found.Committed", "true"}, "TestRestoreUnderAStoppedSink", ""},
	{"takeovers do not count a disagreement", disagreementFile, []string{"\tfound.Count = last.Count\n", ""}, "TestTwoDatabasesTakeTurns", ""},
	{"a backward seek counts as a restore", disagreementFile, []string{"return !requestTime(", "return true || !requestTime("}, "TestBackwardSeekIsNoDisagreement", ""},
	{"an edited offset counts as a restore", disagreementFile, []string{" || stored.Moved()", ""}, "TestMovedOffsetIsNoDisagreement", ""},
	{"an idle partition is not audited", auditFile, []string{"\t\t\ta.sink.auditOwn(ctx)\n\t\t\tpeers.check(ctx)", "\t\t\tpeers.check(ctx)"}, "TestRestoreUnderAnIdleSink", ""},
	{"other members' partitions are not audited", auditFile, []string{"peers.check(ctx)", "_ = peers"}, "TestTwoDatabasesShareAGroup", ""},
	{"another member gets no time to notice a restore", peerAuditFile, []string{"lastingAfter = 2 * auditInterval", "lastingAfter = 0"}, "TestTwoDatabasesShareAGroup", ""},
	{"a paused partition's restore counts as recurring", peerAuditFile, []string{" || status.State != sinkctl.Running", ""}, "TestRestoreOfAnotherMembersPartitionDoesNotRecur", ""},
	{"a sealed position counts as a restore", "sink/database.go", []string{"return nil, errSealed", ""}, "TestMoveToTheJournalIsNoDisagreement", ""},
	{"a topic of another deployment is audited", peerAuditFile, []string{" || !t.control.Consumes(path.Dir(name))", ""}, "TestAddedTopicIsNoDisagreement", ""},
	{"a position without a token is trusted", "cassandra/fence_takeover.go", []string{"access.Of(w).IsFirstOwner = true", ""}, "TestPositionThatOutlastsATruncationBlocks", ""},
	{"a backup's former group is not named", openReaderFile, []string{"t.reportFormerGroup(ctx)", ""}, "TestBackupFromBeforeARename", ""},
}
