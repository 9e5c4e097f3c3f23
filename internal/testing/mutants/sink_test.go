package mutants

// sinkMutants break the sink's exactly-once rules.
var sinkMutants = []mutant{
	{"a record is retried on the state that it has changed", "sink/apply.go", []string{
		"a.state.invalidate()\n\t\tif blamed", "if blamed", "b.cause = cause\n", "a.state.invalidate()\nb.cause = cause\n"}, "TestRetriedRecordChangesTheStateOnce", ""},
	{"the offset is not in the condition", "sink/table.go", []string{
		` IF %[2]s = ? AND %[3]s = ?"`, `"`, "	args = append(args, s.stored.source, s.stored.next)\n", ""}, "TestOffsetSetByHand", ""},
	{"the offset is read before the token is installed", "sink/table.go", []string{
		"	w, err := t.fence.TakeOver(", "	var early position\n	_ = t.s.cfg.Session.Query(t.texts.Load().selectPosition, key...).Scan(&early.source, &early.next)\n	w, err := t.fence.TakeOver(",
		"	s.stored, err = s.readPosition(ctx)\n", "	s.stored = early\n"},
		"TestTokenBeforeOffset", ""},
	{"the statements and the offset are two writes", "sink/table.go", []string{
		"	verdict, err := s.Write(ctx, all...)\n", "	if len(stmts) > 0 {\n		if v, err := s.Write(ctx, stmts...); v != fence.Accepted {\n			return err\n		}\n	}\n	verdict, err := s.Write(ctx, all[0])\n"},
		"TestUnknownOutcomes|TestLateWriteIsRefused|TestOffsetSetByHand", ""},
	{"the partition's offset advances before its keys are written", "sink/keyed.go", []string{
		"	groups, groupOf :=", "		_ = w.offsets.commit(ctx, batch.end)\n	groups, groupOf :="}, "TestOffsetFollowsEffects", ""},
	{"a redelivered record is applied again", "sink/keyed.go", []string{
		"records[0].Offset < written.Next", "records[0].Offset < 0"}, "TestLateWriteIsRefused|TestOffsetSetByHand", ""},
	{"a key's offset applies to a recreated topic", "sink/keyed.go", []string{"case was.TopicID != is.TopicID && was.Topic == is.Topic:", "case false:"}, "TestChanges/recreated", ""},
	{"a recreated topic is not detected", "internal/sinks/sinkpos/change.go", []string{"case p.TopicID != log.source.TopicID:", "case false:"}, "TestChanges/recreated", ""},
	{"records that expired before a start are skipped", "internal/sinks/sinkpos/change.go", []string{"p.Next < log.start || ", ""}, "TestChanges/expired", ""},
	{"records that expire under a running sink are skipped", "internal/sinks/sinkpos/reader.go", []string{"\tbatch, err := r.p.Poll(ctx)\n", "\tbatch, err := r.p.Poll(ctx)\n\tif log, _ := r.p.Log(ctx); log.Start > r.at.Next {\n\t\tr.at.seek(log.Start)\n\t\t_ = r.save(ctx, r.at)\n\t}\n"}, "TestRecordsGoWhileItRuns", ""},
	{"a journal sink keeps a key that Config.Key overwrites", "sink/state_by_key.go", []string{"if c.keyHasChanged(values) {", "if false {"}, "TestKeyThatReusesItsBuffer", "sink"},
	{"a truncated log is not detected", "internal/sinks/sinkpos/change.go", []string{"case p.Block.Diverged != nil:", "case false:"}, "TestChanges/truncated", ""},
	{"a leader epoch that the brokers do not know counts as a truncation", "kafka/internal/fetch/verify.go", []string{"if end.Offset >= 0 && end.Offset < at.Offset {", "if end.Offset < at.Offset {"}, "TestUnknownLeaderEpochDoesNotBlock", ""},
	{"a new partition count is not detected", "internal/sinks/sinkpos/change.go", []string{"case p.Partitions != p.Block.Partitions:", "case false:"}, "TestChanges/repartitioned", ""},
	{"an added partition is written without Accept", "sink/database.go", []string{"return zero.Partitions, err", "return 0, err"}, "TestAddedPartitionStaysBlockedAlone", ""},
	{"changes are accepted by default", "sink/database.go", []string{"s.cfg.Accept == nil ||", "s.cfg.Accept != nil &&"}, "TestChanges$", ""},
	{"the first start ignores the group's offset", "internal/sinks/sinkpos/tracker.go", []string{"r.initial(ctx, r.p.Start())", "r.initial(ctx, -1)"}, "TestGroupOffset", ""},
	{"a block is not stored", "internal/sinks/sinkpos/inspect.go", []string{"if r.at.identity() != r.stored {", "if change == nil && r.at.identity() != r.stored {"}, "TestBlockOutlastsRegrowth", ""},
	{"a block is forgotten if its write fails", "internal/sinks/sinkpos/inspect.go", []string{"\t\tr.remember()\n", ""}, "TestBlockOutlastsFailedWrite", ""},
	{"the point of a truncation rises as the log grows", "internal/sinks/sinkpos/change.go", []string{"offset < *p.Block.Diverged", "true"}, "TestStoredBlockOutlastsItsCause", "internal/sinks/sinkpos"},
	{"a lower start of the log ends a block", "internal/sinks/sinkpos/change.go", []string{" || p.Block.Kind == Expired", ""}, "TestStoredBlockOutlastsItsCause", "internal/sinks/sinkpos"},
	{"a stale partition count ends a block", "internal/sinks/sinkpos/change.go", []string{"max(p.Block.Partitions, ", "max(0, "}, "TestStoredBlockOutlastsItsCause", "internal/sinks/sinkpos"},
	{"earlier releases can read a blocked text", "internal/sinks/sinkpos/format.go", []string{"!p.healthy() {\n\t\tp.Partition = -1 - p.Partition\n", "!p.healthy() {\n"}, "TestFormats", "internal/sinks/sinkpos"},
	{"earlier releases can read a blocked SQL checkpoint", "internal/sinks/sinkpos/format.go", []string{"\t\tstored.Format = blockedFormat\n", ""}, "TestFormats", "internal/sinks/sinkpos"},
	{"the leader epoch is not stored", "internal/sinks/sinkpos/format.go", []string{"separator, e.Epoch,", "separator, -1,"}, "TestTruncatedAndRegrownWhileStopped/read", ""},
	{"an idle partition gets no leader epoch", "internal/sinks/sinkpos/change.go", []string{"\t\tp.Epochs[0].Epoch = log.epoch\n", ""}, "TestTruncatedAndRegrownWhileStopped/group", ""},
	{"a batch mixes leader epochs", "internal/sinks/sinkpos/reader.go", []string{"\trecords, end := r.takeEpoch()\n", "\trecords, end := r.pending.Records, kgo.EpochOffset{Epoch: r.pending.Epoch, Offset: r.pending.Next}\n\tr.pending = nil\n"}, "TestBatchWithTwoEpochs", ""},
	{"a position within a batch looks like a manual move", "sink/position.go", []string{"encodePosition(end.Before(offset))", "at(end.Text(), offset)"}, "TestPositionWithinBatchHasEpoch", ""},
	{"the epoch of the group's offset is ignored", "internal/sinks/sinkpos/tracker.go", []string{"r.p.StartEpoch()", "-1"}, "TestEpochOfGroupOffset", ""},
	{"the epoch of a mirrored offset is trusted", "kafka/internal/fetch/start.go", []string{" || topic.Mirrored(o.Metadata)", ""}, "TestEpochOfGroupOffset", ""},
	{"records of a new epoch are written unverified", "internal/sinks/sinkpos/reader.go", []string{"if end.Epoch != r.at.lastRead().Epoch {", "if false {"}, "TestNewEpochIsVerified", ""},
	{"a truncation that cannot be located is ignored", "internal/sinks/sinkpos/change.go", []string{" || !located)", ")"}, "TestUnlocatedTruncationBlocks", ""},
	{"keys skip new records after a manual move", "internal/sinks/sinkpos/change.go", []string{"p.acceptDivergence()\n\t}", "p.Block.Diverged = nil\n\t}"}, "TestMovedOffsetEndsBlock/keyed", ""},
	{"a key takes a record of a new epoch for a duplicate", "sink/keyed.go", []string{" && !written.Replaced(records[0])", ""}, "TestTruncatedBetweenPositionAndKeys", ""},
	{"the position expires with the table's default TTL", "sink/table.go", []string{" USING TTL 0", ""}, "TestPositionOutlivesDefaultTTL", ""},
	{"the state is not reloaded after a rejected record", "sink/apply.go", []string{"		a.state.invalidate()\n", ""}, "TestRejected", ""},
	{"a bad record is skipped without Reject", "sink/reject.go", []string{"	cause := &RecordError", "	if s.cfg.Reject == nil {\n		return commit(nil, before)\n	}\n	cause := &RecordError"}, "TestSkip/blocked", ""},
	{"a record is rejected for a mistake in the statement's text", "internal/records/blame/clients.go", []string{" cqlerror.ErrStatementText,", "", "var outageErrors", "var _ = cqlerror.ErrStatement\nvar outageErrors"}, "TestMissingColumnBlocksUntilAdded", ""},
	{"a record is rejected for a node's outdated schema", "sink/apply.go", []string{"case blame.ClassifyWrite(err, nil) != blame.Outage:", "case errors.Is(err, ownership.ErrInvalid):", " || blamed == blame.Outage", ""}, "TestServerErrorsAreNotRejected", ""},
	{"a record is rejected for an outage in Apply", "sink/apply.go", []string{" || blamed == blame.Outage", ""}, "TestTransientApplyErrorsAreNotRejected", ""},
	{"a keyed sink moves to the journal without catching up", "sink/migration.go", []string{"c.records, c.logEnd = keyedBatch,", "c.records, c.logEnd = 0,"}, "TestMigration$", ""},
	{"a migrated partition is not sealed", "sink/migration.go", []string{"c.store.commit(ctx, at(sealPrefix+", "c.store.commit(ctx, at("}, "TestMigration$", ""},
	{"a key's state is not reloaded after a rejected record", "sink/state_by_key.go", []string{"		c.touched = append(c.touched, key)\n", ""}, "TestRejectedStateIsLoadedAnew", ""},
	{"a record is rejected for its Go type", "internal/drivers/cqlvalue/encode.go", []string{"if cqlerror.IsWrongType(err.Error()) {", "if cqlerror.IsWrongType(\"\") {"}, "TestMistakesInTheProgramAreNotRejected", ""},
	{"a record is rejected for a failed HTTP request", "internal/records/blame/clients.go", []string{`e.Op == "parse"`, "true"}, "TestOutagesInApplyAreNotRejected", ""},
	{"rejections have no limit", "internal/records/blame/limit.go", []string{"case c.Rejected >= l.Max:", "case false:"}, "TestRejectionLimitBlocksUntilRepair", ""},
	{"a sink does not store a block at the limit", "internal/sinks/sinkrun/write.go", []string{"t.store.Save(writing, *stored)", "nil"}, "TestRejectionLimitHoldsThroughFiltersAndMoves", ""},
	{"a keyed sink forgets its rejections at a restart", "sink/keyed.go", []string{"err != nil || count == before", "true"}, "TestEachRejectionIsStoredBeforeTheNext", ""},
	{"keys that may be equal have states at the same time", "sink/state_by_key.go", []string{"} else if inUse[other] {", "} else if false {"}, "TestEqualKeysHaveOneTotal", ""},
	{"keys that may differ share a state", "sink/state_by_key.go", []string{" && other.Exact == key.Exact", ""}, "TestEqualKeysHaveOneTotal", ""},
	{"a journal's state outlives its table", "sink/state.go", []string{"		c.clear()\n", ""}, "TestKeysFollowRecreatedTable", ""},
	{"keys are grouped by their old types", "sink/keyed_takeover.go", []string{"w.encode(values) != key.encoded", "false"}, "TestKeysFollowRecreatedTable", ""},
	{"keys are written beyond a record whose key has failed", "sink/keyed.go", []string{
		"	for b := (&backlog{", "	_ = w.writeValid(ctx, backlog{records: slices.DeleteFunc(slices.Clone(records), keyFailed), end: end.before(records[0].Offset)}, keyOf)\n	for b := (&backlog{"},
		"TestFailedKeyIsNotOvertaken", ""},
	{"a batch that times out keeps its size", "internal/records/partition/sizer.go", []string{"	s.Ceiling.shrink(n)\n", ""}, "TestBatchShrinksAndRecovers", ""},

	// The requests of operators, and the start of a new sink.
	{"a request is applied from another position", "internal/records/sinkctl/request.go", []string{"r.From != is.Position", "r.From.Request != is.Position.Request"}, "TestRefusedRequests", ""},
	{"a request matches a later visit to its offset", "internal/records/sinkctl/request.go", []string{"r.From != is.Position", "r.From.Next != is.Position.Next"}, "TestSeekIsAppliedOnce", ""},
	{"a request is applied to another topic", "internal/records/sinkctl/request.go", []string{" r.TopicID != is.Log.TopicID,", ""}, "TestRefusedRequests", ""},
	{"a request ignores the block that its operator saw", "internal/records/sinkctl/request.go", []string{"sameChange(r.Change, is.Change)", "true"}, "TestRefusedRequests", ""},
	{"the pause of a seek never expires", "internal/records/partition/operator.go", []string{"poll = time.Tick(time.Second)", "poll = nil"}, "TestPauseExpires", ""},
	{"a request never expires", "internal/records/sinkctl/request.go", []string{"time.Now().After(r.Deadline())", "time.Now().IsZero()"}, "TestRefusedRequests", ""},
	{"a seek leaves the log", "internal/records/sinkctl/request.go", []string{"to < is.Log.Start || to > is.Log.End", "to < is.Log.Start"}, "TestRefusedRequests", ""},
	{"keys skip the records of a backward seek", "internal/sinks/sinkpos/request.go", []string{"if to < p.Next && ", "if false && "}, "TestSeekIsAppliedOnce/keyed", ""},
	{"a result is published before its decision is stored", "internal/sinks/sinkpos/request.go", []string{
		"Outcome: outcome}\n	return r.store(ctx)", "Outcome: outcome}\n	return nil"}, "TestDecisionWithLostResponse", ""},
	{"a successor does not publish a stored decision", "internal/sinks/sinkpos/format.go", []string{
		"p.Decision.Outcome = sinkctl.Outcome(value)", `p.Decision.Outcome = sinkctl.Outcome("")`}, "TestDecisionWithLostResponse", ""},
	{"earlier releases can drop an unpublished decision", "internal/sinks/sinkpos/format.go", []string{` && p.Decision.Outcome == ""`, ""}, "TestFormats", "internal/sinks/sinkpos"},
	{"a keyed sink stops before the start of a batch with a bad record", "sink/keyed.go", []string{"blame.IsAtRecord(err) && i > 0", "false"}, "TestSkip/blocked/keyed", ""},
	{"the status has the text of an error", "internal/records/partition/batch.go", []string{"l.Target.Describe(f.Err)", "f.Err.Error()"}, "TestSkip", ""},
	{"a sink starts an added partition at the end of its log", "internal/sinks/sinkpos/start_offset.go", []string{
		"if added || !applies {", "if !applies && false {"}, "TestNewSinkHonoursStartOffset", ""},
	{"a SQL sink rejects a record for a mistake in the program", "sqlfence/sqlsink/store.go", []string{"blame.Classify(applyErr, records[0])", "blame.Record"}, "TestSinkDoesNotRejectForTheDeployment", "integration/sqlfence"},
	{"the first record of a failed batch is rejected", "internal/records/partition/sizer.go", []string{"case a.Records <= 1:", "case true:"}, "TestSearchStopsAtTheFailingRecord", "internal/records/partition"},

	// Rules of Writer.Merge that the sink relies on.
	{"a merge drops columns that the later write does not set", "cassandra/merge.go", []string{
		"!slices.ContainsFunc(s.args, cqlvalue.IsUnset)", "slices.IndexFunc(s.args, cqlvalue.IsUnset) > -2"}, "TestMerge", "cassandra"},
	{"merged writes of one row are mixed", "cassandra/merge.go", []string{
		"if old, ok := m.last[row]; ok && !(", "if old, ok := m.last[row]; ok && false && !("}, "TestMerge", "cassandra"},
}
