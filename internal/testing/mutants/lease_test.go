package mutants

// leaseMutants break the algorithm of package lease.
var leaseMutants = []mutant{
	// Opening and renewing sessions.
	{"FreshSessionID: a session id is inserted twice", "ownership/lease/session.go", []string{
		"	for {\n		s := &session{\n			id: o.newSessionID(), o: o,",
		"	id := NewID()\n	for {\n		s := &session{\n			id: id, o: o,"}, "TestSessionIDIsInsertedOnce", ""},
	{"RenewalCountsFromSend: the deadline counts from the response", "ownership/lease/renewal.go", []string{"confirm(r.target, r.mayApply[0].sent)", "confirm(r.target, r.session.o.clock.Now())"},
		"TestDeadlineCountsFromBeforeTheSend", ""},
	{"OpenCountsFromSend: the first deadline counts from the response", "ownership/lease/session.go", []string{
		"if res.Outcome == ownership.Unknown {\n			d := unknownReporter", "s.sent = o.clock.Now()\n		if res.Outcome == ownership.Unknown {\n			d := unknownReporter"},
		"TestDeadlineCountsFromBeforeTheSend", ""},
	{"CountsFromFirstRequest: the deadline counts from the last copy", "ownership/lease/renewal.go", []string{"r.mayApply[0].sent)", "r.mayApply[len(r.mayApply)-1].sent)"},
		"TestDeadlineCountsFromTheFirstCopy|TestAnswerAfterItsDeadlineRevivesNothing", ""},
	{"a grant's deadline counts from its claim", "ownership/lease/claim.go", []string{
		"g.driver.Confirm(safe, end)", "_ = safe\n			g.driver.Confirm(o.timing.Safe(o.clock.Now()), end)"}, "TestGrantLivesAsLongAsItsSession", ""},
	{"a renewal is retried blindly, under a fresh seq", "ownership/lease/renewal.go", []string{
		"r.unknown.report(res.Err)", "r.unknown.report(res.Err)\n		r.target++\n		break"}, "TestSeqIsNeverSkipped|TestOneFaultAnywhere/Renew", ""},
	{"RefusalResolvesNothing: an unanswered renewal of an expired session counts as not applied", "ownership/lease/renewal.go", []string{
		"case a.refusal != nil:", "case a.refusal != nil:\nr.unknown.resolved(ownership.NotApplied)"}, "TestExpiredSessionDeniesNoRenewal", ""},
	{"a renewal ignores dead", "ownership/lease/renewal.go", []string{"case row.Dead:", "case false:"}, "TestDeadIsLookedAtFirst", ""},
	{"every copy of a process makes the same seq", "ownership/lease/renewal.go", []string{"r.from, r.target = s.seq, s.next", "s.next = s.seq + 1\n	r.from, r.target = s.seq, s.next"},
		"TestCopyOfAProcess", ""},
	{"Close deletes the session of a copy", "ownership/lease/close.go", []string{"case err == nil && row.Seq != seq:", "case err == nil && row.Seq != seq:\n			seq = row.Seq\n		case false:"},
		"TestCloseOfACopy", ""},
	{"a renewal is not read back", "ownership/lease/renewal.go", []string{"if request.row != nil {", "if false {"}, "TestRefusedRenewalEndsTheSession", ""},
	{"the request timeout never grows", "ownership/lease/lease.go", []string{"return o.timeout.Request(ctx)", "return ctxutil.WithRequestTimeout(ctx, o.timing.RequestTimeout)"},
		"TestFirstCallsFinishOnASlowStore", ""},
	{"a claim waits for a session that has ended", "ownership/lease/claim.go", []string{
		"} else {\n			g.driver.Lose(cause)\n		}", "}",
		"case state.Terminal():", "case state.Terminal() && !g.session.isOver():"}, "TestSessionEndsUnderAClaim", ""},
	{"a claim ignores the fence", "ownership/memory/store.go", []string{"if now.Fence != c.Fence {", "if false {"},
		"TestClaimThatTheFenceHasPassed|TestRefusedSecondCopyIsNotFinal", ""},
	{"two claims of one bucket are in flight", "ownership/lease/bucket.go", []string{"make(chan struct{}, 1)", "make(chan struct{}, 2)"}, "TestOneChangeInFlight", ""},
	{"Certificate: a takeover needs no certificate", "ownership/lease/takeover.go", []string{"res := o.store.Kill(rctx, id, nil, 0)", "_, res := rctx, Applied[Session]()"},
		"TestTakeoverWritesACertificateFirst|TestSessionThatOnlyLooksExpiredIsNotOverrun", ""},
	{"a certificate leaves seq alone", "ownership/memory/store.go", []string{"Seq: -1, TTL: c.TTL", "Seq: c.Seq, TTL: c.TTL"}, "TestTakeoverWritesACertificateFirst", ""},
	{"a cancelled session check fails the other callers", "ownership/lease/takeover.go", []string{"if !q.abandoned {", "if true {"}, "TestInquiryGivenUpIsTakenOver", ""},
	{"a certificate is remembered by what a refusal calls it", "ownership/lease/takeover.go", []string{"o.deadSessions.record(id, o.clock.Now().Add(row.Wait", "o.deadSessions.record(row.ID, o.clock.Now().Add(row.Wait"},
		"TestCertificatesAreToldApart", ""},
	{"ForcedWait: a forced certificate is not waited out", "ownership/lease/takeover.go", []string{"row.WaitLeft(o.timing.Skew)+o.cfg.LockDelay", "o.cfg.LockDelay"}, "TestForcedCertificateIsWaitedOut", ""},
	{"ForcedWait: a forced certificate asks for no wait", "ownership/lease/revoke.go", []string{"s.TTL+o.timing.Skew", "0"}, "TestForcedCertificateIsWaitedOut", ""},
	{"the lock-delay is forgotten", "ownership/lease/takeover.go", []string{"o.deadSessions.record(id, o.clock.Now().Add(o.cfg.LockDelay))", "o.deadSessions.record(id, o.clock.Now())"}, "TestLockDelay", ""},
	{"a certificate's age ignores clock skew", "ownership/lease/takeover.go", []string{"row.WaitLeft(o.timing.Skew)", "row.WaitLeft(0)"}, "TestLockDelayAcrossShortLivedProcesses", ""},
	{"a claim replaces whatever is there", "ownership/memory/store.go", []string{"ok != r.Found || ok && g.Attempt != r.Over", "ok != r.Found && false && g.Attempt != r.Over",
		"if now.Fence != c.Fence {", "if false {"}, "TestClaimReplacesTheJudgedRowOnly", ""},
	{"TokenFloor is ignored", "ownership/lease/token.go", []string{", o.cfg.TokenFloor)", ")"}, "TestTokenFloor", ""},
	{"a plain read decides a claim", "ownership/lease/claim.go", []string{"if len(taken) > 0 && how == plainRead && !c.o.monotonicReads {", "if false {"}, "TestOldHintIsNoVerdict", ""},
	{"calls take their slots in any order", "ownership/lease/claim_many.go", []string{"slices.Sorted(slices.Values(resources))", "slices.Clone(resources)"}, "TestManyCrosswise", ""},
	{"an invalid claim is retried for ever", "ownership/lease/acquire.go", []string{"case errors.Is(err, ownership.ErrInvalid):", "case false:"}, "TestInvalidForTheStore", ""},

	// Unknown outcomes of claims.
	{"a read-back reads the rows before the fence", "ownership/lease/unknown_test.go", []string{
		"fence, err := s.Store.Grants(ctx, bucket, nil)", "fence, err := s.Store.Grants(ctx, bucket, resources)",
		"Fence: fence.Fence, Rows: rows.Rows}", "Fence: rows.Fence, Rows: fence.Rows}"}, "TestClaimLandsDuringTheReadBack", ""},
	{"ReadBackByAttempt: a read-back looks for the owner's name", "ownership/lease/claim_resolve.go", []string{"if g.Attempt == claim.Attempt {", "if g.Owner == claim.Owner {"}, "TestReadBackLooksForTheAttempt", ""},
	{"UnmovedFenceIsOpen: a claim that a read does not show counts as not applied", "ownership/lease/claim_resolve.go", []string{
		"return state.Fence != claim.Fence && ", "return "}, "TestClaimThatWasLostIsSentAgain", ""},
	{"DenyOnlyBeforeDeadline: a claim that was taken over counts as not applied", "ownership/lease/claim_resolve.go", []string{
		"c.o.clock.Now().Before(safe)", "!safe.IsZero()"}, "TestTakeoverDeniesNoClaim", ""},
	{"MoveFence: a refused second copy is final", "ownership/lease/claim_resolve.go", []string{"res.Err == nil && c.moveFence(ctx, claim) == ownership.Applied {", "res.Err == nil {"}, "TestRefusedSecondCopyIsNotFinal", ""},
	{"ResendSameAttempt: a lost claim gets a fresh attempt at once", "ownership/lease/claim_resolve.go", []string{
		"res := c.resend(ctx, claim)", "claim.Attempt = NewID()\n			res := c.resend(ctx, claim)"}, "TestClaimThatWasLostIsSentAgain", ""},
	{"UndoClaim: an abandoned claim is forgotten", "ownership/lease/claim.go", []string{
		"			c.abandon(claim, wanted)\n", "",
		"return nil, without(reserved, wanted), errors.Join(append(held, acquireError(wanted, err))...)",
		"return nil, reserved, errors.Join(append(held, acquireError(wanted, err))...)"}, "TestCancelledAnywhere/SecondAcquire|TestAbandonedClaim", ""},
	{"an abandoned claim is found, and left", "ownership/lease/claim_resolve.go", []string{
		"if c.o.releaseRows(ctx, c.session, c.bucket, grantsOf(claim)) == nil {", "if true {"}, "TestCancelledAnywhere/SecondAcquire", ""},
	{"UndoAllRows: only the rows that a read has shown are released", "ownership/lease/claim_resolve.go", []string{
		"\t\"fmt\"\n", "\t\"fmt\"\n\t\"slices\"\n",
		"status, _, _ = c.inspect(ctx, claim)", "var state Bucket\n\t\tstatus, state, _ = c.inspect(ctx, claim)",
		"c.bucket, grantsOf(claim))", "c.bucket, slices.DeleteFunc(grantsOf(claim), func(g Grant) bool { return state.Rows[g.Resource].Attempt != g.Attempt }))",
	}, "TestAbandonedClaimIsReleasedWhole", "cassandra"},
	{"orphaned grants are not released", "ownership/lease/claim.go", []string{"len(orphans) > 0 {", "len(orphans) < 0 {"}, "TestOwnerRemovesStrays/.*/AtTheClaim|TestOneFaultAnywhere/AcquireOverAStray", ""},
	{"an orphaned grant that replaced another is not released", "ownership/lease/release.go", []string{"now.Attempt == g.Attempt || now.Session == s.id", "now.Attempt == g.Attempt"},
		"TestOwnerRemovesStrays/.*/AtTheRelease", ""},

	// Releases, audits, Close.
	{"a release is unconditional", "ownership/lease/release.go", []string{"(now.Attempt == g.Attempt || now.Session == s.id)", "true"}, "TestReleaseIsByAttempt", ""},
	{"the store releases whatever is there", "ownership/memory/store.go", []string{"r.Attempt != g.Attempt || g.Attempt.IsZero()", "r.Attempt.IsZero() || g.Attempt.IsZero()"}, "TestReleaseIsByAttempt|TestReleaseThatArrivesLate", ""},
	{"the lock-delay is forgotten where work goes on", "ownership/lease/claim.go", []string{"Delay: o.cfg.LockDelay,", ""}, "TestLockDelayOfStuckWork", ""},
	{"ReleaseReadsBack: a refused batch is forgotten", "ownership/lease/release.go", []string{"if len(left) == 0 {", "if true {"}, "TestRefusedBatchReleasesTheRest|TestOneFaultAnywhere/Release", ""},
	{"an unanswered release counts as applied", "ownership/lease/release.go", []string{"case over != nil:\n", "case over != nil:\n			return nil\n		case false:\n"},
		"TestReleaseThatWasNeverAnswered|TestReleaseUnderWayAtClose", ""},
	{"there is no audit", "ownership/lease/session.go", []string{"	s.o.goroutines.Go(s.audit)\n", ""}, "TestAudit", ""},
	{"an audit ends a tenure after only a plain read", "ownership/lease/audit.go", []string{"s.mismatches(s.o.store.Grants,", "s.mismatches(s.o.store.Peek,"},
		"TestAuditByAnOldReadConvictsNobody", ""},
	{"an audit compares attempts only", "ownership/lease/audit.go", []string{"(row.Attempt != g.attempt || row.Session != s.id || row.Token != g.token)", "row.Attempt != g.attempt"},
		"TestAuditComparesTokenAndSession", ""},
	{"EndAfterWork: Close deletes the session before the work has drained", "ownership/lease/close.go", []string{
		"	settled := o.awaitIdle(ctx)\n", "	settled := o.awaitIdle(ctx)\n	if s := o.sessions.current(); s != nil {\n		_ = o.endSession(ctx, s)\n	}\n"}, "TestCloseInOrder", ""},
	{"the audit leaves out a draining tenure", "ownership/lease/audit.go", []string{" && t.CanCommit() != nil", ""}, "TestAuditEndsADrain", ""},
	{"EndAfterWork: Close deletes the session though work goes on", "ownership/lease/close.go", []string{"		if err == nil {\n			err = o.endSession(ctx, s)", "		{\n			_ = o.endSession(o.background, s)"},
		"TestCloseOfWorkThatGoesOn", ""},
	{"Close forgets a tenure", "ownership/lease/close.go", []string{"for _, g := range list {", "for _, g := range list[min(1, len(list)):] {"}, "TestCloseInOrder|TestOneFaultAnywhere/Close", ""},
	{"Close ignores requests in flight", "ownership/lease/close.go", []string{"grants := o.endTenures() //", "var grants []*grant //"}, "TestCloseInOrder|TestCloseOfWorkThatGoesOn", ""},
	{"Close ignores the seq of an unresolved renewal", "ownership/lease/close.go", []string{"seq = next //", "_ = next //"}, "TestCloseResolvesTheRenewalFirst", ""},

	// Revocations and waiting.
	{"a revocation ends everything of its claim", "ownership/lease/revoke.go", []string{
		"	id := ID(sum[:16])\n", "	id := ID(sum[:16])\n	if true {\n		return attempt\n	}\n"}, "TestRevoke$", ""},
	{"a revocation that overtakes its grant is lost", "ownership/lease/session.go", []string{"if s.claims > 0 {", "if false {"}, "TestRevocationOvertakesTheGrant", ""},
	{"a revocation that has lapsed is acknowledged for ever", "ownership/lease/renewal.go", []string{"case a.revoked != r.acknowledge:", "case a.revoked != r.acknowledge && !a.revoked.IsZero():"},
		"TestRevocationThatLapses", ""},
	{"RevokeCertifies: a revocation takes an expired session for dead", "ownership/lease/revoke.go", []string{
		"case row.Free(), h.Revoked,", "case h.Vacant(), h.Revoked,"}, "TestRevokeOfSessionThatOnlyLooksExpired", ""},
	{"a forced revocation stops at the refusal of an expired session", "ownership/lease/revoke.go", []string{
		"res.Current.Dead", "!res.Current.Alive()"}, "TestRevokeOfSessionThatOnlyLooksExpired", ""},
	{"an unknown revocation is called failed", "ownership/lease/revoke.go", []string{"if d.open {", "if false {"}, "TestRevokeUnknown", ""},
	{"a holder whose session is gone is the holder", "ownership/lease/holder.go", []string{"if s.Alive() {", "if true {"}, "TestHolder", ""},
	{"cached state is never evicted", "ownership/lease/bucket.go", []string{"b.free == nil || len(b.free) >= maxCached", "b.free == nil"}, "TestMemoryOfManyNames", ""},

	// The queue of waiters.
	{"a new ticket goes to the front", "ownership/lease/place.go", []string{
		"Number: q.lastNumber + 1", "Number: 1"},
		"TestWaitersAreServedInOrderOfArrival", ""},
	{"a newcomer overtakes the queue", "ownership/lease/claim.go", []string{
		"if !admitted && c.mustQueue(ctx) {", "if !admitted && false {"},
		"TestLatecomerDoesNotOvertake", ""},
	{"a holder that asks again overtakes the queue", "ownership/lease/admission.go", []string{
		"crowded := last != nil && o.othersWait(ctx, last)", "crowded := false"},
		"TestLatecomerDoesNotOvertake", ""},
	{"the calls of a process are served last in first out", "internal/adapter/waitline/waitline.go", []string{
		"c.element = l.calls.PushBack(c)", "c.element = l.calls.PushBack(c)\n\tif l.calls.Len() > 1 {\n\t\tl.calls.MoveAfter(c.element, l.calls.Front())\n\t}"},
		"TestCallsOfOneProcessAreServedInOrder", ""},
	{"a tenure that no call wants is kept", "internal/adapter/waitline/waitline.go", []string{"result{t, err}) && t != nil", "result{t, err}) && false"},
		"TestUnwantedTenureIsReleased", "internal/adapter/waitline"},
	{"a slow waiter is skipped for ever", "ownership/lease/place.go", []string{
		"min(2*p.mine.Patience,", "min(p.mine.Patience,"},
		"TestSlowWaiterDoesNotStarve", ""},
	{"TryAcquire overtakes a call of its own process", "ownership/lease/reservation.go", []string{
		"\t\t\ts.heir = mine\n", ""},
		"TestTryAcquireLoopStarvesNoCallOfItsProcess", ""},
	{"every ticket has a new key", "ownership/lease/ticket.go", []string{
		"rand.N(choice)", "rand.N(choice << 20)"},
		"TestTicketsUseFewKeys", ""},
	{"the queue has no limit", "ownership/lease/place.go", []string{
		"n >= MaxWaiters {", "n < 0 {"},
		"TestQueueIsFull", ""},
	{"a waiter trusts a queue that it cannot read", "ownership/lease/place.go", []string{
		"now.Sub(p.failing) >= staleLimit", "false"},
		"TestHintsFailDuringContention", ""},
}
