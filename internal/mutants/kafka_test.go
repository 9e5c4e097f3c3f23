package mutants

// kafkaMutants are of ownership over a consumer group and its claims log: DESIGN 6.
var kafkaMutants = []mutant{
	// Tokens.
	{"a bare offset is the token", "kafka/claims_fold.go", []string{
		"if t := ownership.Token(base) + ownership.Token(p.epoch)*epochStep; p", "if t := ownership.Token(0); p"},
		"TestTokensRise", ""},
	{"a token does not outrun a lost tail", "kafka/claims_fold.go", []string{"epochStep                 = 1 << 20", "epochStep                 = 1"},
		"TestEpochOutrunsLostTail", ""},
	{"the lowest base counts", "kafka/claims_fold.go", []string{"case r.base > f.base:", "case f.base == 0 || r.base < f.base:"},
		"TestTokensRise|TestFoldIsTheRule", ""},
	{"bases share a key", "kafka/claims_record.go", []string{
		`return basePrefix + strconv.FormatInt(r.base, 10) + "/" + r.nonce`, `return basePrefix + r.topic`,
		"	\"strconv\"\n", ""}, "TestCompactionChangesNothing", ""},
	{"a base of another topic counts", "kafka/claims_fold.go", []string{"case r.topic != f.topic:", "case false:"}, "TestTokensRise", ""},
	{"who holds a token below a raise keeps it", "kafka/reconcile.go", []string{
		"case g.log == log && g.token < o.minToken:", "case false:",
	}, "TestRaise", ""},
	{"tokens are forgotten with their topic", "kafka/doubt.go", []string{"openLog(ctx, o.cfg, known,", "openLog(ctx, o.cfg, min(known, 0),"}, "TestClaimsTopicRecreated", ""},
	{"Config.TokenFloor is ignored", "kafka/claims_log.go", []string{"known: max(known, cfg.TokenFloor)", "known: known"}, "TestBaseAndRaise", ""},

	// Claims.
	{"a claim that was not read back was not appended", "kafka/claims_log.go", []string{
		`fmt.Errorf("%w: %d of %d claims were not read back: %w", ownership.ErrUnknown,`, `fmt.Errorf("%d of %d claims were not appended: %w",`},
		"TestUnknownAppend", ""},
	{"a claim is good for a slot that was taken away", "kafka/reconcile.go", []string{
		"t.slot.assignment == t.assignment && ", "",
	}, "TestRevokedWhileClaiming", ""},
	{"a claim needs no proof after it", "kafka/grant.go", []string{
		"g.slot.assignment && !o.session.lastProven.Before(g.read)", "g.slot.assignment",
	}, "TestProofFromBeforeTheClaim", ""},

	// Proofs and deadlines.
	{"a heartbeat alone is a proof", "kafka/proof.go", []string{
		"	if p.commitBroker < 0 || p.commitCode != 0 {\n", `	if p.heartbeatBroker >= 0 && p.heartbeatCode == 0 {
		p.commitBroker, p.commitCode, p.commitSent = p.heartbeatBroker, 0, p.heartbeatSent
	}
	if p.commitBroker < 0 || p.commitCode != 0 {
`}, "TestProofs", ""},
	{"a heartbeat and a commit of two brokers are a proof", "kafka/proof.go", []string{"if p.heartbeatBroker != p.commitBroker || ", "if "}, "TestProofs", ""},
	{"a rebalance bounds no deadline", "kafka/proof.go", []string{"if r := m.stable.Add(m.rebalance); r.Before(d) {", "if r := m.stable.Add(m.rebalance); false {"}, "TestProofs", ""},
	{"who has no assignment yet is through with the rebalance", "kafka/session.go", []string{
		"	p.unassigned = o.session.unassigned\n", ""}, "TestDeadlineWithoutAssignment", ""},
	{"a member that was put out names its old slots under the newest generation", "kafka/group_join.go", []string{
		"\t\t\tgeneration = 0\n", "",
	}, "TestClaimsOfOneThatWasPutOut", ""},
	{"a member that was put out names its old slots under their own generation", "kafka/group_join.go", []string{
		"generation = 0\n", "generation = min(generation, s.meta.generation)\n",
	}, "TestClaimsOfAGroupThatWasDeleted", ""},
	{"a coordinator that says nothing is asked for ever", "kafka/options.go", []string{"l.cl.ForceMetadataRefresh()", "_ = l"}, "TestSilentCoordinator", ""},
	{"a tenure has no deadline", "kafka/grant.go", []string{
		"if g.driver.Confirm(safe, end) !=", "if g.driver.Confirm(safe.Add(time.Hour), end.Add(time.Hour)) !=",
	}, "TestCrash", ""},
	{"the group's deadline counts from the response", "kafka/session.go", []string{
		"	p.heartbeatBroker, p.heartbeatCode = shard", "	p.heartbeatSent = o.clock.Now()\n	p.heartbeatBroker, p.heartbeatCode = shard"}, "TestDeadlineFromTheSend", ""},
	{"what stays is proven with the generation of its first proof", "kafka/session.go", []string{
		"	meta       groupMeta\n", "	first      int32\n	meta       groupMeta\n",
		"	heartbeat := kmsg.NewPtrHeartbeatRequest()\n", `	o.mu.Lock()
	if o.session.first == 0 {
		o.session.first = generation
	}
	generation = o.session.first
	o.mu.Unlock()
	heartbeat := kmsg.NewPtrHeartbeatRequest()
`}, "TestRevokeDrains", ""},
	{"a proof lifts a doubt about the log", "kafka/grant.go", []string{
		" && g.log == o.log", "",
	}, "TestDoubtIsNotProvenAway", ""},

	// The group.
	{"tenures do not end inside the revoke callback", "kafka/rebalance.go", []string{
		"\t\to.revoke(grants)\n", "",
	}, "TestJoinAndLeave", ""},
	{"the revoke callback does not wait for the work", "kafka/rebalance.go", []string{
		"ErrReassigned)\n\t}\n\to.awaitWork(grants)", "ErrReassigned)\n\t}",
	}, "TestRevokeDrains", ""},
	{"what the client gives up by itself is given away while its work goes on", "kafka/rebalance.go", []string{
		"ErrRefused))\n\t}\n\to.awaitWork(grants)", "ErrRefused))\n\t}",
	}, "TestNobodyBeforeTheDeadline", ""},
	{"a member that joined anew keeps its tenures", "kafka/rebalance.go", []string{
		"fresh || s.assignment == 0", "s.assignment == 0",
	}, "TestMemberReplaced", ""},
	{"a claim that nobody wants counts as released by its owner", "kafka/grant.go", []string{
		"g.slot.grant && g.state == grantDelivered", "g.slot.grant",
	}, "TestUnwantedClaim", ""},
	{"a process leaves the group while its work goes on", "kafka/close.go", []string{
		`if len(working) == 0 && member != "" {`, `if member != "" {`, "o.leaveGroup(ctx, member)", "o.leaveGroup(context.Background(), member)"}, "TestCloseDoesNotLeaveWork", ""},
	{"a client whose work was given up joins again", "kafka/close.go", []string{
		"	o.stopClient(ownership.ErrClosed)\n	close(o.killed)\n", "	close(o.killed)\n	time.Sleep(time.Second)\n	o.stopClient(ownership.ErrClosed)\n"}, "TestCloseWhileASlotIsTakenAway", ""},
	{"static membership is accepted", "kafka/options.go", []string{`{"InstanceID", given,`, `{"InstanceID", func([]any) bool { return false },`}, "TestOptionsThatAreRefused", ""},
	{"a refused connection drops the assignment", "kafka/options.go", []string{
		"&net.OpError{Op: \"dial\", Err: temporaryError{err}}", "err",
	}, "TestShortOutage", ""},
	{"a name's takeover fences the other names in its slot", "kafka/producer_epoch.go", []string{
		"len(u.writers) > 0", "false",
	}, "TestNamesInOneSlotAreIndependent", ""},
	{"an unresolved commit completes under another name's tenure", "kafka/writer_resolve.go", []string{
		"tx.writer.held()", "w.held()",
	}, "TestUnresolvedCommitOfAnotherName", ""},
	{"a revoke ends only one name in the slot", "kafka/slots.go", []string{
		"list = append(list, r.grant)", "list = append(list, r.grant)\nif s.assignment == 0 {\nbreak\n}",
	}, "TestEveryNameRuns", ""},
	{"a withdrawn write is committed", "kafka/txn_commit.go", []string{
		"c.mark != nil || c.undone != nil", "c.mark != nil",
	}, "TestWithdrawnWrite", ""},
}
