package mutants

// fenceMutants break the fence for Cassandra tables, which must follow the contract of package fence.
var fenceMutants = []mutant{
	// Statements.
	{"WriteChecksToken: a write's condition does not look at the token", "cassandra/fence_lwt.go", []string{
		`If(qb.EqNamed(cqlname.FenceColumn, "expected"), qb.EqNamed(cqlname.FenceSeqColumn, "last"), qb.Ne(cqlname.FenceBatchColumn))`, `If(qb.NeLit(cqlname.FenceColumn, "-1"), qb.EqNamed(cqlname.FenceSeqColumn, "last"), qb.Ne(cqlname.FenceBatchColumn))`},
		contract + "/LowerTokenRefused", fakeTests},
	{"WriteChecksSequence: a write's condition does not look at fence_seq", "cassandra/fence_lwt.go", []string{
		`If(qb.EqNamed(cqlname.FenceColumn, "expected"), qb.EqNamed(cqlname.FenceSeqColumn, "last"), qb.Ne(cqlname.FenceBatchColumn))`, `If(qb.EqNamed(cqlname.FenceColumn, "expected"), qb.GtOrEqLit(cqlname.FenceSeqColumn, "0"), qb.Ne(cqlname.FenceBatchColumn))`},
		contract + "/NextWriteWaits", fakeTests},
	{"the token check is separate from the write", "cassandra/fence_lwt.go", []string{
		"guard := s.table.Load().stmts.advance", "if now, err := s.readFence(ctx); err == nil && (now.token() != token || cqlclient.OrZero(now.seq) != cqlclient.OrZero(last)) {\nreturn casResult{outcome: ownership.NotApplied, state: now} }\nguard := s.table.Load().stmts.advance",
		"If(qb.EqNamed(cqlname.FenceColumn, \"expected\"), qb.EqNamed(cqlname.FenceSeqColumn, \"last\"), qb.Ne(cqlname.FenceBatchColumn))", "If(qb.NeLit(cqlname.FenceColumn, \"-1\"))"},
		contract + "/TakeOverAtEveryPoint", fakeTests},
	{"a takeover needs a token as high, not higher", "cassandra/fence_lwt.go", []string{
		`If(qb.LtNamed(cqlname.FenceColumn, "above"))`, `If(qb.LtOrEqNamed(cqlname.FenceColumn, "above"))`}, "TestAdapterFenceSameToken", fakeTests},
	{"TakeOverOnlyRaises: a lower token takes over", "cassandra/fence_lwt.go", []string{
		`If(qb.LtNamed(cqlname.FenceColumn, "above"))`, `If(qb.NeNamed(cqlname.FenceColumn, "above"))`}, contract + "/StrictTakeover", fakeTests},
	{"KeepSequence: a takeover resets the sequence", "cassandra/fence_lwt.go", []string{
		`raiseToken: build(qb.Update(table).TTL(0).Set(cqlname.FenceColumn)`, `raiseToken: build(qb.Update(table).TTL(0).Set(cqlname.FenceColumn).SetLit(cqlname.FenceSeqColumn, "0")`},
		contract + "/UnknownIsTakenOver", fakeTests},
	{"OperationOnce: operation rows are written whatever is there", "cassandra/fence_lwt.go", []string{
		`Columns(opTokenColumn, opBatchColumn).Unique()`, `Columns(opTokenColumn, opBatchColumn)`}, contract + "/Duplicate", fakeTests},
	{"operation rows are without the token", "cassandra/fence_lwt.go", []string{
		`record.Columns(opTokenColumn, opBatchColumn)`, `record.Columns(opBatchColumn)`}, "TestOperationTakesEffectOnce", ""},
	{"operation rows stay for ever", "cassandra/fence_lwt.go", []string{`.Unique().TTLNamed(cqlclient.TTLParam)`, `.Unique()`}, "TestOperationTakesEffectOnce", ""},

	// Takeover.
	{"the token is installed after reading", "cassandra/fence_takeover.go", []string{
		"r := w.partition.installToken", "seen, _ := w.partition.readFence(ctx)\nr := w.partition.installToken",
		"Applied:\n\t\t\treturn w.readSequence(ctx, false)", "Applied:\nw.seq = cqlclient.OrZero(seen.seq)\nreturn fence.Accepted, nil"},
		contract + "/WriteAtEveryPoint", fakeTests},
	{"the same token cannot take over again", "cassandra/fence_takeover.go", []string{
		"case current > w.stamp.Token:", "case current >= w.stamp.Token:"},
		contract + "/SameTokenAgain", fakeTests},
	{"ExcludeSameToken: an earlier writer with the same token is not excluded", "cassandra/fence_takeover.go", []string{
		"w.readSequence(ctx, true)", "w.readSequence(ctx, false)"},
		"TestSettle/same_token_again", ""},
	{"UnknownTakeOver: an unknown takeover counts as failed", "cassandra/fence_takeover.go", []string{
		"if unknownCause != nil {", "if false {"},
		"TestTakeOverThatMayHaveInstalled", ""},
	{"StaleError.Ahead is never set", "cassandra/writer_verdict.go", []string{
		"Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil", "Ahead: false"},
		contract + "/Ahead", fakeTests},

	// Unknown outcomes.
	{"an unknown write counts as failed", "cassandra/writer_commit.go", []string{
		"w.pending, p.cause = p, r.err", "w.finish(calls, fence.NotApplied, r.err)"},
		contract + "/UnknownIsSettled", fakeTests},
	{"a new batch is sent while one is unknown", "internal/fencing/groupcommit/sender.go", []string{
		"if pending {", "if pending && len(q.calls) == 0 {"},
		contract + "/NextWriteWaits", fakeTests},
	{"operation rows are compared before the batch id", "cassandra/writer_resolve.go", []string{
		"resolveOnce(ctx context.Context) error {\n", "resolveOnce(ctx context.Context) error {\np := w.pending\nif found, _ := w.partition.readOperations(ctx, operationRows(p.calls)); len(found) > 0 { w.pending, w.seq = nil, p.last+1; w.handleFailedConditions(p, found); return nil }\n"},
		contract + "/UnknownIsSettled", fakeTests},
	{"a duplicate wins over stale", "cassandra/writer_verdict.go", []string{
		"case token > w.batchToken:", "case len(r.found) > 0:\nw.handleFailedConditions(p, r.found)\ncase token > w.batchToken:"},
		contract + "/StaleWinsOverDuplicate", fakeTests},
	{"CancelRefusedResend: a rejected resend is final", "cassandra/writer_resolve.go", []string{
		"resolveOnce(ctx context.Context) error {\n", "resolveOnce(ctx context.Context) error {\nif p := w.pending; p.cause == ErrCondition { w.pending = nil; w.finish(p.calls, fence.NotApplied, p.cause); return nil }\n"},
		"TestSettle/conditions_of_its_own", ""},
	{"CancelBySequence: a write is cancelled without advancing the sequence", "cassandra/writer_resolve.go", []string{
		"// Use the response at once", "if p := w.pending; p.cancelling { w.pending = nil; w.finish(p.calls, fence.NotApplied, p.cause); return nil }\n//"},
		"TestSettle", ""},
	{"the response to a resend is ignored", "cassandra/writer_resolve.go", []string{
		"current.seq, current.batch = &next, &batch", ""},
		"TestSettle", ""},
	{"UnseenIsUndecided: a read that does not show a write resolves it", "cassandra/writer_resolve.go", []string{
		"return batchUndecided", "return batchSuperseded"},
		contract + "/UnknownIsSettled", fakeTests},
	{"OverwrittenIsUnknown: an overwritten batch counts as not applied", "cassandra/writer_resolve.go", []string{
		"return batchOverwritten", "return batchSuperseded"},
		contract + "/UnknownIsTakenOver", fakeTests},
	{"ResendSameBatch: a resent batch gets a new id", "cassandra/writer_resolve.go", []string{
		"calls, batch := p.calls, p.id", "p.id = w.newBatchID()\ncalls, batch := p.calls, p.id"},
		"TestSettle", ""},

	// Group commit.
	{"an operation id appears twice in one batch", "cassandra/statement.go", []string{
		"op, op.key, append(c.Keys, op.key)", "op, \"\", c.Keys"},
		contract + "/TwinsInAGroup", fakeTests},
	{"two writes of a row share a batch", "internal/fencing/groupcommit/sender.go", []string{
		"return keys[key]", "return false"},
		"TestGroupsKeepTheOrderOfARow", ""},
	{"a duplicate fails its batch", "cassandra/writer_verdict.go", []string{
		"w.queue.Requeue(rest, 0)", "w.finish(rest, fence.NotApplied, ErrCondition)"},
		contract + "/DuplicateInAGroup", fakeTests},
	{"a cancelled caller is told that a sent write was not applied", "internal/fencing/groupcommit/caller.go", []string{
		"return fence.Unknown, fmt.Errorf(\"%w: %w\", ownership.ErrUnknown, reason)", "return fence.NotApplied, reason"},
		contract + "/CancelledInAGroup", fakeTests},
	{"a cancelled caller fails the next caller", "internal/fencing/groupcommit/sender.go", []string{
		"if ctx.Err() != nil { // earlier", "if false { // earlier"},
		"TestCancelledStepTakesNoCalls", "internal/fencing/groupcommit"},
	{"a cancelled caller breaks the queue", "internal/fencing/groupcommit/caller.go", []string{
		"c.abandoned = reason", "c.abandoned, q.broken = reason, reason"},
		contract + "/CancelledInAGroup", fakeTests},

	// Tables, sessions and errors.
	{"a read after ALTER TABLE uses the old column metadata", "cassandra/internal/cqlclient/query.go", []string{
		"NoSkipMetadata()", "PageSize(0)"}, "TestQueryAfterAlterTable", ""},
	{"Query inherits the session's retry policy", "cassandra/internal/cqlclient/query.go", []string{"RetryPolicy(cqldriver.Retries(Attempts - 1)).", ""}, "TestQueryIsNeverDowngraded", ""},
	{"a configured session caches result metadata", "cassandra/connect.go", []string{"DisableSkipMetadata = true", "DisableSkipMetadata = false"}, "TestQueryAfterAlterTable", ""},
	{"the fence expires under a default TTL", "cassandra/fence_lwt.go", []string{".TTL(0).Set(cqlname.FenceColumn).Where", ".Set(cqlname.FenceColumn).Where"}, "TestFenceSurvivesDefaultTTL", ""},
	{"a partition delete is accepted", "cassandra/internal/cqlcheck/rules.go", []string{"return slices.Contains(t.Clustering, r.Column)", "return true"}, "TestCheckStatement", "cassandra/internal/cqlcheck"},
	{"a missing table is blamed on the statement", "cassandra/internal/cqlclient/error_cause.go", []string{"case missingTable.MatchString(message):", "case false:"}, "TestPermanentErrorsArePromptAndBlameCorrectly", ""},
	{"an oversized clustering key is sent", "cassandra/internal/binder/bound.go", []string{"size <= math.MaxUint16", "size <= math.MaxInt32"}, "TestClusteringKeyLimit", ""},
	{"a draining tenure cannot write to a table", "cassandra/writer.go", []string{"CanCommit()", "Ensure(0)"}, "TestWriteDuringDrain", ""},
}

// contract is the suite of fences, on the fence for Cassandra tables.
const contract = "TestAdapterFenceContract"
