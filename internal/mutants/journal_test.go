package mutants

var journalMutants = []mutant{
	{"a repeated Discard gives up the newest entry", "cassandra/journal_log.go", []string{"j.markApplied(ctx, name, entry)", "j.markApplied(ctx, name, s.id)"},
		"TestRepeatedDiscardSparesALaterEntry", ""},
	{"Replay: a takeover does not replay", "cassandra/journal_takeover.go", []string{"if state.id <= state.applied {", "if true {"}, "TestJournalReplays$", ""},
	{"ReplayTimestamps: a replay uses new timestamps", "cassandra/journal_schema.go", []string{"e.stored.Timestamp+int64(i)", "w.nextTimestamp()+int64(i)"}, "TestJournalReplays$", ""},
	{"CommitBeforeApply: an entry is applied before its commit", "cassandra/journal_commit.go", []string{
		"		w.log.send(ctx, calls)\n", "		w.sendAll(ctx, w.proposed.validUntil, w.proposed.requests)\n		w.log.send(ctx, calls)\n"}, "TestJournalRefusesStaleOwner", ""},
	{"MarkBeforeCommit: an unapplied entry is overwritten", "cassandra/journal_commit.go", []string{
		"|| w.unapplied.Load() != nil }", "|| w.unapplied.Load() != nil && w.unapplied.Load().lastErr.Load() == nil }"}, "TestJournalBlocks", ""},
	{"StatementOrder: the statements of an entry share a timestamp", "cassandra/journal_commit.go", []string{"e.add(mutation{m}, stored.Last())", "e.add(mutation{m}, stored.Timestamp)"}, "TestJournalKeepsStatementOrder", ""},
	{"RisingTimestamps: timestamps go back with the clock", "cassandra/journal_commit.go", []string{"return max(w.lastTimestamp+1, now)", "return now"}, "TestJournalTimestamps", ""},
	{"an entry is committed without a dry run", "cassandra/journal_dryrun.go", []string{"if len(stmts) == 0 {", "if len(stmts) >= 0 {"}, "TestJournalRefusesBeforeCommit", ""},
	{"a journal without a fence loses its checkpoint", "cassandra/journal_log.go", []string{" AND checkpoint = null", ""}, "TestJournalWithoutFenceKeepsItsState", ""},
	{"a journal without a fence ignores its mark", "cassandra/journal_log.go", []string{"IF fence = null AND entry_id = null", "IF fence = null AND checkpoint = null"}, "TestJournalWithoutFenceKeepsItsState", ""},
	{"ApplyWindow: an owner applies its entry after a long pause", "cassandra/journal_apply.go", []string{"if !j.log.clock.Now().Before(deadline) {", "if false {"}, "TestJournalDoesNotApplyAfterLongPause", ""},
	{"ApplyBeforeMark: the writes of a failed batch count as applied", "cassandra/journal_replica_batch.go", []string{" && batchOf[r].err == nil", ""}, "TestJournalResendsFailedBatches", ""},
	{"StageAtLastBatch: an entry is staged with the current time", "cassandra/journal_stage.go", []string{"last.writeTime, entry", "last.writeTime + 3600e6, entry"}, "TestJournalIgnoresLateStaging|TestJournalReplaysStagedEntry", ""},
	{"StageAtOwnBatch: a stale owner stages with its successor's time", "cassandra/journal_stage.go", []string{" || *last.id != w.log.lastBatch", ""}, "TestStaleOwnerDoesNotReplaceAnEntry", ""},
	{"StageAfterNoBytes: an entry is staged with the time of an entry in Paxos", "cassandra/journal_commit.go", []string{"w.mayStage.Store(!e.inPaxos)", "w.mayStage.Store(true)"}, "TestJournalReplaysStagedEntry", ""},
	{"StageOnce: two entries are staged with one time", "cassandra/journal_stage.go", []string{"w.mayStage.Swap(false)", "w.mayStage.Load()"}, "TestJournalStagesOncePerTransaction", ""},
	{"StageBeforeCommit: an entry is committed although staging has failed", "cassandra/journal_stage.go", []string{"return err == nil\n", "return true\n"}, "TestJournalIgnoresLateStaging", ""},
	{"StageWithMark: an entry is staged without the mark of the previous one", "cassandra/journal_stage.go", []string{"if w.lastTimestamp > 0 {", "if false {"}, "TestJournalStagesWithThePreviousMark", ""},
	{"ReadMarkAgain: a takeover calls the bytes of the next entry corrupt", "cassandra/journal_takeover.go", []string{" || again.applied >= state.id", " || again.applied < 0"}, "TestJournalRereadsMismatchedEntry", ""},
	{"an entry is staged under LOCAL_SERIAL", "cassandra/journal_stage.go", []string{"j.log.cfg.Serial != gocql.LocalSerial", "j.log.cfg.Serial != gocql.LocalSerial || true"}, "TestJournalDoesNotStage", ""},
	{"a statement that is too large for one partition is committed", "cassandra/journal_expansion.go", []string{"statement.PartitionBytes > limit", "statement.PartitionBytes < 0"}, "TestJournalLimitsWhatTheServerExpands", ""},
	{"an entry of any size on the server is committed", "cassandra/journal_writer.go", []string{"b.load += m.Expansion.Load", "b.load = 0"}, "TestJournalMergesByExpandedSize", ""},
	{"the rows of different partitions count as one mutation", "cassandra/internal/binder/expansion.go", []string{"partitions *= values.distinct", "rows *= values.distinct"}, "TestJournalLimitsWhatTheServerExpands", ""},
	{"a statement over very many rows is one request", "cassandra/journal_expansion.go", []string{"for load > maxRequestLoad {", "for load < 0 {"}, "TestJournalAppliesLongListsInParts", ""},
	{"a part of a long list is lost", "cassandra/internal/binder/halve.go", []string{"keep(length/2, length)", "keep((length+1)/2, length)"}, "TestJournalAppliesLongListsInParts", ""},
	{"a replay writes any table", "cassandra/journal_tables.go", []string{"range j.tables {\n\t\tif t.Name", "range []binder.TableName{{Keyspace: s.Keyspace, Name: s.Table}} {\nif t.Name"}, "TestJournalReplaysOnlyConfiguredWrites", ""},
}
