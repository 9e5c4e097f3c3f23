package mutants

// fenceMutants are of the fence for Cassandra tables: DESIGN 5, and the contract of
// package fence.
var fenceMutants = []mutant{
	// Statements.
	{"a write's condition does not look at the token", "cassandra/fence.go", []string{
		`If(qb.EqNamed(FenceColumn, "expected"), qb.EqNamed(FenceSeqColumn, "last"))`, `If(qb.NeLit(FenceColumn, "-1"), qb.EqNamed(FenceSeqColumn, "last"))`},
		contract + "/LowerTokenRefused", fakeTests},
	{"a write's condition does not look at fence_seq", "cassandra/fence.go", []string{
		`If(qb.EqNamed(FenceColumn, "expected"), qb.EqNamed(FenceSeqColumn, "last"))`, `If(qb.EqNamed(FenceColumn, "expected"), qb.GtOrEqLit(FenceSeqColumn, "0"))`},
		contract + "/UnknownIsSettled", fakeTests},
	{"the check is split from the write", "cassandra/writer.go", []string{
		"calls []*call) reply {\n	guard := s.f.texts.advance", `calls []*call) reply {
	if now, err := s.look(ctx); err == nil && (now.token() != token || orZero(now.seq) != orZero(last)) {
		return reply{outcome: ownership.NotApplied, now: now}
	}
	t := s.f.texts.advance
	t.cql, t.names = t.cql[:strings.Index(t.cql, " IF ")]+" IF fence!=-1", t.names[:len(t.names)-2]
	guard := t`},
		contract + "/TakeOverAtEveryPoint", fakeTests},
	{"a takeover needs a token as high, not higher", "cassandra/fence.go", []string{
		`If(qb.LtNamed(FenceColumn, "above"))`, `If(qb.LtOrEqNamed(FenceColumn, "above"))`}, "TestAdapterFenceSameToken", fakeTests},
	{"a lower token takes over", "cassandra/fence.go", []string{
		`If(qb.LtNamed(FenceColumn, "above"))`, `If(qb.NeNamed(FenceColumn, "above"))`}, contract + "/StrictTakeover", fakeTests},
	{"a takeover starts the sequence anew", "cassandra/fence.go", []string{
		`raise: built(qb.Update(table).TTL(0).Set(FenceColumn)`, `raise: built(qb.Update(table).TTL(0).Set(FenceColumn).SetLit(FenceSeqColumn, "0")`},
		contract + "/UnknownIsTakenOver", fakeTests},
	{"operation rows are written whatever is there", "cassandra/fence.go", []string{
		`Columns(OpTokenColumn, OpBatchColumn).Unique()`, `Columns(OpTokenColumn, OpBatchColumn)`}, contract + "/Duplicate", fakeTests},
	{"operation rows are without the token", "cassandra/fence.go", []string{
		`record.Columns(OpTokenColumn, OpBatchColumn)`, `record.Columns(OpBatchColumn)`}, "TestOperationTakesEffectOnce", ""},
	{"operation rows stay for ever", "cassandra/fence.go", []string{`.Unique().TTLNamed(ttlParam)`, `.Unique()`}, "TestOperationTakesEffectOnce", ""},

	// Taking over.
	{"the token is installed after reading", "cassandra/settle.go", []string{
		"		r := w.p.raise(ctx, w.stamp.Token, first)\n", "		seen, _ := w.p.look(ctx)\n		r := w.p.raise(ctx, w.stamp.Token, first)\n",
		"		case r.outcome == ownership.Applied:\n			return w.readSequence(ctx, false)\n",
		"		case r.outcome == ownership.Applied:\n			w.seq = orZero(seen.seq)\n			return fence.Accepted, nil\n"},
		contract + "/WriteAtEveryPoint", fakeTests},
	{"the same token is not let in again", "cassandra/settle.go", []string{
		"			case now > w.stamp.Token:\n", "			case now >= w.stamp.Token:\n"}, contract + "/SameTokenAgain", fakeTests},
	{"an earlier writer of the same token goes on", "cassandra/settle.go", []string{
		"return w.readSequence(ctx, true)", "return w.readSequence(ctx, false)"}, "TestSettle/same_token_again", ""},
	{"a takeover that got lost counts as failed", "cassandra/settle.go", []string{"		if unsure != nil {", "		if false {"}, "TestTakeOverThatMayHaveInstalled", ""},
	{"the fence never says that it is ahead", "cassandra/settle.go", []string{
		"Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil", "Ahead: false"}, contract + "/Ahead", fakeTests},

	// Unknown outcomes.
	{"an unknown write counts as failed", "cassandra/settle.go", []string{
		"		w.pending, p.cause = p, r.err\n		w.trouble(r.err)\n		w.settle(ctx)\n", "		w.failed(ctx, p, r.err)\n"}, contract + "/UnknownIsSettled", fakeTests},
	{"a new batch is sent while one is unknown", "cassandra/group.go", []string{
		"		if w.pending != nil {\n", "		if w.pending != nil && len(w.queue) == 0 {\n"}, contract + "/NextWriteWaits", fakeTests},
	{"operation rows are compared before the batch id", "cassandra/settle.go", []string{
		"		now, err := w.p.look(ctx)\n		unreadable", `		if found, err := w.p.lookRecords(ctx, recordKeys(w.pending.calls)); err == nil && len(found) > 0 {
			p := w.pending
			w.pending, w.seq = nil, p.last+1
			w.refusedCalls(p, found)
			return
		}
		now, err := w.p.look(ctx)
		unreadable`}, contract + "/UnknownIsSettled", fakeTests},
	{"a duplicate wins over stale", "cassandra/settle.go", []string{
		"	case token > w.under:\n		w.endStale(ctx, p, r.now, r.found)\n", "	case len(r.found) > 0:\n		w.refusedCalls(p, r.found)\n	case token > w.under:\n		w.endStale(ctx, p, r.now, r.found)\n"},
		contract + "/StaleWinsOverDuplicate", fakeTests},
	{"a refused copy is final", "cassandra/settle.go", []string{
		"				err = w.again(ctx, &now)\n", `				err = w.again(ctx, &now)
				if p := w.pending; p.cause == ErrCondition {
					w.pending = nil
					w.finish(p.calls, fence.NotApplied, p.cause)
					return
				}
`}, "TestSettle/conditions_of_its_own", ""},
	{"a write is given up without moving the sequence on", "cassandra/settle.go", []string{
		"			if f == open {\n", `			if f == open && w.pending.giveUp {
				p := w.pending
				w.pending = nil
				w.finish(p.calls, fence.NotApplied, p.cause)
				return
			}
			if f == open {
`}, "TestSettle", ""},
	{"what the server said of a copy is forgotten", "cassandra/settle.go", []string{
		"	case r.outcome == ownership.Applied:\n		now.seq, now.batch = &next, &batch\n", ""}, "TestSettle", ""},
	{"a look that does not show a write settles it", "cassandra/settle.go", []string{
		"		return open\n", "		return missed\n"}, contract + "/UnknownIsSettled", fakeTests},
	{"what others have written over was not applied", "cassandra/settle.go", []string{"		return covered\n", "		return missed\n"}, contract + "/UnknownIsTakenOver", fakeTests},
	{"a resent write is a new one", "cassandra/settle.go", []string{
		"	calls, batch := p.calls, p.batch\n	if p.giveUp {", "	p.batch = newBatch()\n	calls, batch := p.calls, p.batch\n	if p.giveUp {"}, "TestSettle", ""},

	// Groups.
	{"an operation id is twice in one group", "cassandra/group.go", []string{
		"		if c.op != nil && ids[c.op.key] != nil {\n", "		if false {\n",
		"			touched[row] = true // by those", "			touched[row] = c.op == nil || row != c.op.key // by those"},
		contract + "/TwinsInAGroup", fakeTests},
	{"two writes of a row are in one group", "cassandra/group.go", []string{
		"		if slices.ContainsFunc(c.touches, func(row string) bool { return touched[row] }) {\n", "		if false {\n"}, "TestGroupsKeepTheOrderOfARow", ""},
	{"a duplicate fails its group", "cassandra/settle.go", []string{
		"	case len(rest) < len(p.calls):\n		w.requeue(rest, 0)\n", "	case len(rest) < len(p.calls):\n		w.finish(rest, fence.NotApplied, ErrCondition)\n"},
		contract + "/DuplicateInAGroup", fakeTests},
	{"a caller who leaves is told that nothing was applied", "cassandra/group.go", []string{
		"		return fence.Unknown, &unsettledError{w: w, call: c, err: unknown(w.cause, why)}\n", "		return fence.NotApplied, why\n"},
		contract + "/CancelledInAGroup", fakeTests},
	{"a caller who leaves takes the next one along", "cassandra/group.go", []string{
		"	if ctx.Err() != nil { // all had left", "	if false { // all had left"}, "TestNobodyHearsOfAnothersContext", ""},
	{"a caller who leaves takes the whole group along", "cassandra/group.go", []string{
		"		w.drop(c, why)\n	case sent:\n", "		w.drop(c, why)\n	case sent:\n		w.broken = why\n"},
		contract + "/CancelledInAGroup", fakeTests},
	{"what is read after an ALTER TABLE is taken for the columns of before", "cassandra/writer.go", []string{
		"NoSkipMetadata()", "PageSize(0)"}, "TestQueryAfterAlterTable", ""},
	{"Query inherits the session's retry policy", "cassandra/writer.go", []string{"RetryPolicy(&gocql.SimpleRetryPolicy{NumRetries: tries - 1}).", ""}, "TestQueryIsNeverDowngraded", ""},
	{"a configured session caches result metadata", "cassandra/connect.go", []string{"DisableSkipMetadata = true", "DisableSkipMetadata = false"}, "TestQueryAfterAlterTable", ""},
	{"the fence expires under a default TTL", "cassandra/fence.go", []string{".TTL(0).Set(FenceColumn).Where", ".Set(FenceColumn).Where"}, "TestFenceSurvivesDefaultTTL", ""},
	{"a partition delete is accepted", "cassandra/internal/cqlcheck/rules.go", []string{"return slices.Contains(t.Clustering, r.Column)", "return true"}, "TestCheckStatement", "cassandra/internal/cqlcheck"},
	{"a missing table is blamed on the statement", "cassandra/cause.go", []string{"case missingTable.MatchString(message):", "case false:"}, "TestPermanentErrorsArePromptAndBlameCorrectly", ""},
	{"a draining tenure cannot write to a table", "cassandra/observe.go", []string{"CanCommit()", "Ensure(0)"}, "TestWriteDuringDrain", ""},
}

// contract is the suite of fences, on the fence for Cassandra tables.
const contract = "TestAdapterFenceContract"
