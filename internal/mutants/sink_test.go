package mutants

// sinkMutants break the sink's exactly-once rules.
var sinkMutants = []mutant{
	{"the offset is not in the condition", "sink/table.go", []string{
		` IF %[2]s = ? AND %[3]s = ?"`, `"`, "	args = append(args, s.stored.source, s.stored.next)\n", ""}, "TestOffsetSetByHand", ""},
	{"the offset is read before the token is installed", "sink/table.go", []string{
		"	w, err := t.fence.TakeOver(", "	var early position\n	_ = t.s.cfg.Session.Query(t.selectPosition, key...).Scan(&early.source, &early.next)\n	w, err := t.fence.TakeOver(",
		"	s.stored, err = s.readPosition(ctx)\n", "	s.stored = early\n"},
		"TestTokenBeforeOffset", ""},
	{"the statements and the offset are two writes", "sink/table.go", []string{
		"	verdict, err := s.Write(ctx, all...)\n", "	if len(stmts) > 0 {\n		if v, err := s.Write(ctx, stmts...); v != fence.Accepted {\n			return err\n		}\n	}\n	verdict, err := s.Write(ctx, all[0])\n"},
		"TestUnknownOutcomes|TestLateWriteIsRefused|TestOffsetSetByHand", ""},
	{"the partition's offset advances before its keys are written", "sink/keyed.go", []string{
		"		groups, n, cause :=", "		_ = w.offsets.commit(ctx, end)\n		groups, n, cause :="}, "TestOffsetFollowsEffects", ""},
	{"a redelivered record is applied again", "sink/keyed.go", []string{
		"records[0].Offset < next {", "records[0].Offset < next && false {"}, "TestLateWriteIsRefused|TestOffsetSetByHand", ""},
	{"a key's offset applies to a recreated topic", "sink/keyed.go", []string{"case ok && was.topicID != is.topicID && was.topic == is.topic:", "case false:"}, "TestChanges/recreated", ""},
	{"a recreated topic is not detected", "sink/change.go", []string{"case was.topicID != is.topicID:", "case false:"}, "TestChanges/recreated", ""},
	{"records that expired before a start are skipped", "sink/change.go", []string{"case next < l.Start:", "case false:"}, "TestChanges/expired", ""},
	{"records that expire under a running sink are skipped", "sink/consume.go", []string{"case batch.Gap:", "case false:"}, "TestRecordsGoWhileItRuns", ""},
	{"a truncated log is not detected", "sink/change.go", []string{"case next > l.End:", "case false:"}, "TestChanges/truncated", ""},
	{"a new partition count is not detected", "sink/change.go", []string{"case was.partitions != is.partitions:", "case false:"}, "TestChanges/repartitioned", ""},
	{"an added partition is written without Accept", "sink/consume.go", []string{"return zero.partitions, err", "return current.partitions, err"}, "TestAddedPartitionsWaitForAccept", ""},
	{"changes are accepted by default", "sink/consume.go", []string{"s.cfg.Accept == nil || !s.cfg.Accept(*c)", "s.cfg.Accept != nil && !s.cfg.Accept(*c)"}, "TestChanges$", ""},
	{"the first start ignores the group's offset", "sink/consume.go", []string{"current, p.Start()", "current, int64(-1)"}, "TestGroupOffset", ""},
	{"the position expires with the table's default TTL", "sink/table.go", []string{" USING TTL 0", ""}, "TestPositionOutlivesDefaultTTL", ""},
	{"the state is not reloaded after a rejected record", "sink/apply.go", []string{"		a.state.invalidate()\n", ""}, "TestRejected", ""},
	{"a bad record is skipped without Reject", "sink/reject.go", []string{`fmt.Errorf("%w; fix the cause, or set Config.Reject to skip such records", cause)`, "nil"}, "TestRejected", ""},
	{"a record is rejected for a mistake in the statement's text", "sink/reject.go", []string{" && !errors.Is(err, cassandra.ErrStatementText)", ""}, "TestMissingColumnBlocksUntilAdded", ""},
	{"a record is rejected for a node's outdated schema", "sink/reject.go", []string{"errors.Is(err, cassandra.ErrStatement)", "errors.Is(err, ownership.ErrInvalid)"}, "TestServerErrorsAreNotRejected", ""},
	{"a record is rejected for an outage in Apply", "sink/apply.go", []string{" || isTransient(cause)", ""}, "TestTransientApplyErrorsAreNotRejected", ""},
	{"a keyed sink moves to the journal without catching up", "sink/migration.go", []string{"c.records, c.logEnd = keyedBatch,", "c.records, c.logEnd = 0,"}, "TestMigration$", ""},
	{"a migrated partition is not sealed", "sink/migration.go", []string{"c.store.commit(ctx, at(sealPrefix+", "c.store.commit(ctx, at("}, "TestMigration$", ""},
	{"a key's state is not reloaded after a rejected record", "sink/state.go", []string{"		c.touched = append(c.touched, key)\n", ""}, "TestRejectedStateIsLoadedAnew", ""},

	// Rules of Writer.Merge that the sink relies on.
	{"a merge drops columns that the later write does not set", "cassandra/merge.go", []string{
		"!slices.ContainsFunc(s.args, cqlvalue.IsUnset)", "slices.IndexFunc(s.args, cqlvalue.IsUnset) > -2"}, "TestMerge", "cassandra"},
	{"merged writes of one row are mixed", "cassandra/merge.go", []string{
		"if old, ok := m.last[row]; ok && !(", "if old, ok := m.last[row]; ok && false && !("}, "TestMerge", "cassandra"},
}
