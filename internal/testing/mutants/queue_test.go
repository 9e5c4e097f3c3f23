package mutants

// queueMutants break the queue mode on Kafka.
var queueMutants = []mutant{
	{"a request is granted before it is the earliest", "kafka/internal/lockqueue/acquire.go", []string{
		"head.Attempt != r.attempt || ", "head.Attempt == \"\" || ",
	}, "TestQueueHandoverNeedsNoGroupRequest|TestQueueDuplicateKeepsItsPlace", ""},
	{"a request is granted after its session's deadline", "kafka/internal/lockqueue/acquire.go", []string{
		" || !m.clock.Now().Before(safe) {", " {", "r.driver.Confirm(safe, end)", "r.driver.Confirm(safe.Add(time.Hour), end.Add(time.Hour))",
	}, "TestQueueGrantsOnlyWithinTheDeadline", ""},
	{"a session's deadline is an hour late", "kafka/internal/lockqueue/session.go", []string{
		"mode.Deadlines(m.timing, d)", "mode.Deadlines(m.timing, d.Add(time.Hour))",
	}, "TestQueueOwnership/CutOff", ""},
	{"DescribeGroups proves the end of a session", "kafka/internal/lockqueue/monitor.go", []string{
		"if proved {", "if proved || err == nil {",
	}, "TestQueueRemovalNeedsReplicatedProof", ""},
	{"an unanswered commit proves the end of a session", "kafka/internal/lockqueue/monitor.go", []string{
		"if proved {", "if proved || err != nil {",
	}, "TestQueueUnansweredProofRemovesNothing", ""},
	{"a lost tenure's request is removed while its work runs", "kafka/internal/lockqueue/request.go", []string{
		"\t\tr.driver.Lose(cause)\n", "\t\tr.driver.Lose(cause)\n\t\tr.m.withdraw(r, nil)\n",
	}, "TestQueueTokenFloor", ""},
	{"a process ends its session while its work runs", "kafka/internal/lockqueue/close.go", []string{
		"\t\tif workEnded {\n\t\t\terr = m.closeSession(ctx, s)", "\t\tif true {\n\t\t\t_ = m.closeSession(m.Background(), s)",
	}, "TestQueueCloseKeepsRunningWork", ""},
	{"a tenure outlasts its request", "kafka/internal/lockqueue/follow.go", []string{
		"\t\tm.end(m.requests[c.Removed.Attempt], errRemoved)\n", "",
	}, "TestQueueRemovedRequestEndsTheTenure", ""},
	{"a duplicate moves a request to the back", "kafka/internal/claimlog/queue_state.go", []string{
		"\t\tfirst.offset = c.at.offset\n\t\tc.Granted = 0\n", "\t\ts.unlink(first, c)\n",
	}, "TestQueueDuplicateKeepsItsPlace", ""},
	{"a late request stays in the queue", "kafka/internal/lockqueue/follow.go", []string{
		"if c.Owner == m.owner { // It arrived", "if false { // It arrived",
	}, "TestQueueDuplicateKeepsItsPlace|TestQueueUnknownAppendIsRemoved", ""},
	{"a request counts although compaction overtook the reader", "kafka/internal/lockqueue/follow.go", []string{
		"case c.Gaps != r.gaps:", "case false:",
	}, "TestQueueCompactionHidesFirstCopy", ""},
	{"a compacted tombstone is missed for ever", "kafka/internal/claimlog/compaction.go", []string{
		"r != nil && r.offset < end {", "r != nil && false {",
	}, "TestQueueCompactionHidesTombstone", ""},
	{"a request that compaction has kept is dropped", "kafka/internal/claimlog/compaction.go", []string{
		"\t\t\t\tdelete(missing, attempt)\n", "\t\t\t\t_ = attempt\n",
	}, "TestQueueCompactionHidesTombstone", ""},
	{"a request whose later copy was kept is dropped", "kafka/internal/claimlog/queue_state.go", []string{
		"\t\tfirst.offset = c.at.offset\n", "",
	}, "TestQueueCompactionHidesTombstone", ""},
	{"a holder that cannot check the log keeps working", "kafka/internal/lockqueue/session.go", []string{
		"fromLog.Before(d) {", "false && fromLog.IsZero() {",
	}, "TestQueueHolderStopsWhenTheLogIsShorter", ""},
	{"a shorter log counts as checked", "kafka/internal/claimlog/read.go", []string{
		"if end < read {", "if false {",
	}, "TestQueueHolderStopsWhenTheLogIsShorter", ""},
	{"a new log is used before the old one's holders have stopped", "kafka/internal/lockqueue/follow.go", []string{
		"m.clock.Now().Add(m.logCheckValidity())", "m.clock.Now()",
	}, "TestQueueTopicRecreated", ""},
	{"a process that cannot use the log keeps its session", "kafka/internal/lockqueue/renew.go", []string{
		"case now.Sub(s.stuckSince) >= m.timing.TTL:", "case false:",
	}, "TestQueueSickProcessGivesUpItsSession", ""},
	{"a process that cannot renew keeps its session", "kafka/internal/lockqueue/renew.go", []string{
		"case now.Sub(s.unprovenSince) >= limit:", "case false:",
	}, "TestWaiterThatCannotRenewLeavesTheQueue", ""},
	{"a request below a raised base stays valid", "kafka/internal/lockqueue/follow.go", []string{
		"if c.Raised {", "if false {",
	}, "TestQueueTokenFloor", ""},
	{"the queue mode stops a running member with slots", "kafka/internal/lockqueue/mode.go", []string{
		"\tif err := m.proveGroupEmpty(ctx, log); err != nil {\n\t\treturn err\n\t}\n\tif err := log.StopSlots", "\tif err := log.StopSlots",
	}, "TestQueueWaitsForMembersWithSlots", ""},
	{"the group is not checked after the log was marked", "kafka/internal/lockqueue/mode.go", []string{
		"\tif err := m.proveGroupEmpty(ctx, log); err != nil {\n\t\treturn err\n\t}\n\tif err := log.StartQueue", "\tif err := log.StartQueue",
	}, "TestQueueChecksTheGroupAgain", ""},
	{"a request is sent before the queue mode has started", "kafka/internal/lockqueue/acquire.go", []string{
		"s != nil && s.log.Queued() {", "s != nil {",
	}, "TestQueueWaitsForMembersWithSlots", ""},
	{"a member with slots reads a log in the queue mode", "kafka/internal/claimlog/read.go", []string{
		"if l.forSlots != \"\" && ", "if false && ",
	}, "TestQueueWaitsForMembersWithSlots", ""},
	{"a copied record starts the queue mode", "kafka/internal/claimlog/state.go", []string{
		"l.queueReady || r.topic == l.topic", "true",
	}, "TestCopiedReadyRecordStartsNoQueue", "kafka/internal/claimlog"},
	{"a revocation ends a later request's tenure", "kafka/revoke.go", []string{
		"if !ok || head.Token != holder.Token {", "if !ok {",
	}, "TestQueueObserver", ""},
	{"all names share a transactional id", "kafka/internal/txn/fence_queue.go", []string{
		"r, f.transactionalID(name))", "r, f.transactionalID(\"\"))",
	}, "TestQueueFence$", ""},
	{"a takeover leaves the former slot's transaction open", "kafka/internal/txn/fence_queue.go", []string{
		"if err != nil || len(slots) == 0 {", "if err != nil || len(slots) >= 0 {",
	}, "TestQueueFenceEndsTheFormerSlotsTransaction", ""},
}
