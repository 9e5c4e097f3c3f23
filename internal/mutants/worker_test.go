package mutants

// kafkaFenceMutants are of transactions under a tenure, and of the worker.
var kafkaFenceMutants = []mutant{
	{"a transaction carries the live generation", "kafka/grant.go", []string{
		"return *g.metadata.Load(), true", "member, generation := g.o.cl.GroupMetadata()\n\treturn groupMeta{member, generation}, true",
	}, "TestCapturedInCallbacks", ""},
	{"what stays cannot commit while another slot drains", "kafka/rebalance.go", []string{
		"\to.capture(member, generation)\n", "",
	}, "TestStaysWhileAnotherDrains|TestCapturedInCallbacks", ""},
	{"draining work cannot commit", "kafka/grant.go", []string{
		"g.driver.Drain(cause, o.timing.Drain)", "g.driver.End(cause)",
	}, "TestWriteDuringDrain", ""},
	{"a tenure commits in the name of a later member id", "kafka/rebalance.go", []string{
		"if member != o.session.member {", "if false {",
	}, "TestCapturedForItsMember", ""},
	{"a transaction carries the generation of its end", "kafka/txn_commit.go", []string{
		"tx.id, tx.epoch, tx.meta, tx.mark)", "tx.id, tx.epoch, func() groupMeta { m, _ := w.g.meta(); return m }(), tx.mark)"}, "TestMetadataOfTheStart", ""},
	{"a transaction commits no offset", "kafka/txn_commit.go", []string{
		"offsets = w.ask(ctx, tx, func() error {", "offsets = w.ask(ctx, tx, func() error { if tx != nil { return nil };"}, "TestLateTakeOver", ""},
	{"an offset is committed in nobody's name", "kafka/txn_client.go", []string{
		`	if meta.member == "" || meta.generation < 0 {`, `	if false {`}, "TestNoMemberNoCommit", ""},
	{"the slot's state is read before InitProducerID", "kafka/worker.go", []string{
		"	if w.cfg.Transactions == nil {\n		return nil\n	}\n", "	if w.cfg.Transactions == nil || g.tenure().State() != ownership.Held {\n		return nil\n	}\n",
		"		err := p.begin(ctx)\n		if err == nil {\n", "		err := p.begin(ctx)\n		if err == nil {\n			err = w.prepare(ctx, p.g)\n		}\n		if err == nil {\n"},
		"TestInitProducerBeforeReading", ""},
	{"a transaction whose end is unknown has failed", "kafka/txn_commit.go", []string{
		"\tcase notExecuted(err):", "\tcase err != nil:",
	}, "TestUnknownEnd", ""},
	{"the next transaction follows an unanswered copy in its epoch", "kafka/txn_commit.go", []string{
		"= tx.dirty.Load()", "= false",
	}, "TestUnansweredCopyCostsTheEpoch", ""},
	{"a fenced producer is proof of a newer owner", "kafka/writer_verdict.go", []string{
		"if !finished(t) || m == fenced && !byOthers {", "if _ = byOthers; ended == nil && m != fenced {",
	}, "TestLateTakeOver", ""},
	{"who was put out within a write is not told that it is stale", "kafka/writer_verdict.go", []string{
		"\tif putOut != nil {", "\tif false {",
	}, "TestPutOutWhileTheCoordinatorIsBusy", ""},
	{"who was fenced takes over again without a proof", "kafka/grant_prepare.go", []string{
		"g.readiness = needsProof", "o.startPrepare(g)",
	}, "TestProofBeforeTakingOverAgain", ""},
	{"a transaction that its own tenure has left open is waited for", "kafka/worker_start_offset.go", []string{
		"\t\t\t\tr.p.startDelayed(result.err)\n", "",
	}, "TestTransactionLeftOpen", ""},
	{"a generation that a deposed coordinator refuses is never tried again", "kafka/writer_verdict.go", []string{
		">= 2*time.Second", ">= time.Hour",
	}, "TestRefusedByTheDeposed", ""},
	{"who leaves before the end is committed with those that stay", "kafka/txn_commit.go", []string{
		"c.mark != nil || c.undone", "c.undone",
	}, "TestLeftBeforeTheEnd", ""},
	{"work begins at an offset of records that were lost", "kafka/worker_fetch.go", []string{
		".WithEpoch(at.Epoch)", "",
	}, "TestTruncatedBelowTheOffset", ""},
	{"an offset without records is committed outside of transactions", "kafka/worker_commit.go", []string{
		"\tv, err := w.write(ctx, records, &at)\n", "\tif len(records) == 0 {\n\t\treturn p.Commit(ctx, through)\n\t}\n\tv, err := w.write(ctx, records, &at)\n",
	}, "TestLateCopyOfAnOffset", ""},
	{"the end of the log, where a group begins, is where it ends when somebody looks", "kafka/worker_start_offset.go", []string{
		"offset.Offset >= 0 || !f.", "offset.Offset >= -1 || !f."}, "TestBeginsAtTheEnd", ""},
	{"the worker reads aborted records", "kafka/worker_fetch.go", []string{"kgo.ReadCommitted()", "kgo.ReadUncommitted()"}, "TestWorkerIsolation", ""},
	{"the worker commits past markers while records are uncommitted", "kafka/worker_commit.go", []string{"p.committed < p.buffer.skipFrom || ", ""}, "TestMarkersWaitForCommit", ""},
	{"an old topic's offset applies to the recreated topic", "kafka/worker_start_offset.go", []string{"case topic.recreatedSince(offset.metadata):", "case false:"}, "TestTopicRecreatedDuringBatch", ""},
	{"a fetch without a topic id is trusted", "kafka/worker_metadata.go", []string{"		fetched.TopicID = topic.id\n", ""}, "TestTopicRecreatedDuringBatch", ""},
	{"an added partition starts at the end of its log", "kafka/worker_start_offset.go", []string{" || int(p.ID()) >= first.partitions", ""}, "TestWorkerConsumesAddedPartitions", ""},
	{"expired records are skipped without a report", "kafka/worker_buffer.go", []string{" || first > expected && logStart > expected", ""}, "TestExpiredRecordsAreReported", ""},
	{"a Suspect tenure commits an offset", "kafka/worker_commit.go", []string{"err := t.CanCommit(); err != nil", "err := t.Err(); err != nil"}, "TestNoCommitWhileSuspect", ""},
	{"a writer who leaves takes the next one's transaction along", "kafka/txn_group.go", []string{
		"	if ctx.Err() != nil { // all had left", "	if false { // all had left"}, "TestNobodyHearsOfAnothersContext", ""},
	{"a transaction is committed though time was up for its offset", "kafka/txn_commit.go", []string{
		"	if err == nil || offsets != nil &&", "	if offsets != nil &&"}, "TestNothingWithoutItsOffset", ""},
	{"a producer asks for its next epoch within a transaction", "kafka/txn_commit.go", []string{
		"p.open = true", "p.open = false",
	}, "TestEveryCodeInEveryAnswer", ""},
	{"a partition that nobody leads stops who shares the transaction", "kafka/writer_verdict.go", []string{
		"len(tx.stuck) > 0", "len(tx.stuck) < 0",
	}, "TestPartitionThatNobodyLeads", ""},
}
