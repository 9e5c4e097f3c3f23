package mutants

const (
	otherGroupsFile = "internal/sinks/sinkrun/other_groups.go"
	returnedFile    = "internal/sinks/sinkrun/returned.go"
	openReaderFile  = "internal/sinks/sinkrun/open_reader.go"
	sinkChangeFile  = "internal/sinks/sinkrun/change.go"
	lostOffsetFile  = "kafka/internal/worker/lost_offset.go"
)

// startMutants break the choice of where a partition starts that has no position or offset.
var startMutants = []mutant{
	{"a renamed group starts from the beginning", openReaderFile, []string{"if t.groups.undecided {", "if false {"}, "TestRenamedGroupBlocks", ""},
	{"Config.Accept starts a renamed group", "internal/sinks/sinkrun/write.go", []string{"case sinkpos.OtherGroup, sinkpos.Returned:", "case sinkpos.Returned:"}, "TestRenamedGroupBlocks", ""},
	{"a failed look-up finds no group", otherGroupsFile, []string{"t.readGroups(ctx)\n\tif err != nil {", "t.readGroups(ctx)\n\tif err != nil && false {"}, "TestFailedLookUp", ""},
	{"copied offsets block a group", otherGroupsFile, []string{"if positions.equal(offsets) {", "if positions.equal(offsets) && false {"}, "TestRenamedGroupWithCopiedOffsets", ""},
	{"any offset counts as a copy", otherGroupsFile, []string{"offsets[name].Next != stored.Next", "offsets[name].Next < 0 && stored.Next > 0"}, "TestWrongCopyOfOffsetsBlocks/outdated", ""},
	{"a decision covers only its own partition", otherGroupsFile, []string{"len(own) == 0 && ", ""}, "TestDecisionCoversLaterTopics", ""},
	{"the other partitions of a renamed group start from the beginning", "internal/sinks/sinkpos/groups.go", []string{"r.at.Former = Hash(former)", ""}, "TestRenamedGroupBlocks", ""},
	{"a refused request counts as a position", otherGroupsFile, []string{"stored.Block.Kind == sinkpos.OtherGroup", "false"}, "TestRefusedRequestDecidesNoGroup", ""},
	{"a seek decides for a group", "internal/records/sinkctl/other_group.go", []string{" && (c.Kind != OtherGroup || !r.MovesOffset())", ""}, "TestRefusedRequestDecidesNoGroup", ""},
	{"another topic's position blocks a group", otherGroupsFile, []string{"stored.TopicID != offsets[name].TopicID", "false"}, "TestOtherTopicWithTheSameName", ""},
	{"a renamed group takes an added partition for an old one", "internal/sinks/sinkpos/groups.go", []string{"case hasTopic:", "case hasTopic && false:"}, "TestPrintedCommandStartsASink/decision_by", "cmd/tenure"},
	{"a renamed group continues at a sealed position", "sink/migration.go", []string{"return len(positions) > 0, err", "return len(positions) < 0, err"}, "TestRenameAfterAMigration", ""},
	{"a renamed group starts before the former group's last write is applied", "sink/database.go", []string{"stored.Unapplied = status.Pending", ""}, "TestRenamedGroupWaitsFor", ""},
	{"a renamed group starts beside the former group's sink", "cmd/tenure/internal/sinkadmin/rename.go", []string{"case len(described.Members) > 0:", "case len(described.Members) < 0:"}, "TestPrintedCommandStartsASink/former_sink", "cmd/tenure"},
	{"the rollback of a rename repeats records", "cmd/tenure/internal/sinkadmin/repair.go", []string{"r.markRenamed(sending, former)", "_ = former"}, "TestPrintedCommandStartsASink/rollback_of_two", "cmd/tenure"},
	{"a superseded group is offered as the former one", otherGroupsFile, []string{"if l.isSuperseded(group) {", "if false {"}, "TestPrintedCommandStartsASink/rollback_of_two", "cmd/tenure"},
	{"a sink that returns to a former group repeats records", openReaderFile, []string{"t.reader.BlockReturn(t.reached())", ""}, "TestPrintedCommandStartsASink/return", "cmd/tenure"},
	{"a group that cannot be described counts as stopped", "cmd/tenure/internal/backend/kafka_groups.go", []string{"err = cmp.Or(err, described[group].Err)", ""}, "TestPrintedCommandStartsASink/former_group_whose", "cmd/tenure"},
	{"a returned sink starts beside its successor", sinkChangeFile, []string{"change.Groups = t.ahead", ""}, "TestPrintedCommandStartsASink/rollback_beside", "cmd/tenure"},
	{"a returned sink continues where its successor once was", sinkChangeFile, []string{"change.Next = t.reached()", ""}, "TestPrintedCommandStartsASink/rollback_beside", "cmd/tenure"},
	{"a returned sink starts before its successor's last write is applied", sinkChangeFile, []string{"t.checkApplied(group); err != nil", "t.checkApplied(group); err != nil && false"}, "TestReturnedGroupWaitsFor", ""},
	{"a second attempt of a rename repeats records", otherGroupsFile, []string{"formersOf(others, own)", "formersOf(others)"}, "TestPrintedCommandStartsASink/second_attempt", "cmd/tenure"},
	{"a second sink counts as a renamed one", returnedFile, []string{"isCopied || isSameSink", "isCopied || isSameSink || true"}, "TestPrintedCommandStartsASink/restart_behind", "cmd/tenure"},

	{"a Worker with an expired offset starts from the beginning", "kafka/internal/worker/start_offset.go", []string{"case known:", "case known && false:"}, "TestWorkerContinuesAfter/Handle", "cmd/tenure"},
	{"a status expires", "internal/records/sinkctl/status.go", []string{"TTL: unlimitedTTL", "TTL: historyTTL"}, "TestWorkerContinuesAfter/after_a_year", "cmd/tenure"},
	{"the offset of a crashed Worker counts as final", lostOffsetFile, []string{"Lost: !last.Final", ""}, "TestWorkerBlocksWithout/accept", "cmd/tenure"},
	{"a cancelled request unblocks a lost offset", lostOffsetFile, []string{"!applied || request.Action == sinkctl.Cancel", "!applied"}, "TestWorkerBlocksWithout/cancelled", "cmd/tenure"},
	{"a stop is final although a commit is in doubt", lostOffsetFile, []string{"p.inDoubt.Store(true)", ""}, "TestStopWithACommitInDoubt", engine},
	{"a Worker without state commits under a final status", "internal/records/partition/last_offset.go", []string{"l.mayBeFinal.Store(true)", ""}, "TestWorkerWritesNoOutputBeforeItsStatus", "cmd/tenure"},
	{"the first commit is published late", "internal/records/partition/batch.go", []string{"if from == 0 {", "if false {"}, "TestWorkerBlocksWithout/crash_right", "cmd/tenure"},
	{"a recreated topic continues at the old topic's offset", lostOffsetFile, []string{"last.TopicID == formatTopicID(topic.ID)", `last.TopicID != ""`}, "TestWorkerWithNoLostOffset/topic_recreated", "cmd/tenure"},
	{"an empty state repeats its output after a crash", diagnosis, []string{"changed == nil && final", "changed == nil && (final || empty)"}, "TestWorkerBlocksWithout/empty_state", "cmd/tenure"},

	{"status ignores unreadable reports of leaders", "cmd/tenure/internal/overview/leaders.go", []string{"if err != nil {", "if false {"}, "TestUnreadableReportsOfLeaders", "cmd/tenure"},
	{"a flag with a typographic dash is printed", "cmd/tenure/flag_errors.go", []string{"first != '-' &&", "first == 0 &&"}, "TestFlagWithATypographicDash", "cmd/tenure"},
	{"an unknown flag is printed with its value", "cmd/tenure/flag_errors.go", []string{"name != nil {", "name != nil && false {"}, "TestUnknownFlagIsPrinted", "cmd/tenure"},
}
