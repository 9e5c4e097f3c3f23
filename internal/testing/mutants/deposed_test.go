package mutants

// deposedMutants believe a broker that the cluster has replaced.
var deposedMutants = []mutant{
	{"ProvenCoordinator: offsets are read from any coordinator", "kafka/internal/txnclient/offsets.go", []string{
		"(ctx, coordinator, req)", "(ctx, c.Kgo, req)",
	}, "TestNewOwnerIgnoresDeposedCoordinator", engine},
	{"an earlier proof of the coordinator counts for a read", "kafka/internal/txnclient/deposed.go", []string{
		"p.succeeded <= earlier", "earlier == 0",
	}, "TestRestartedWorkIgnoresDeposedCoordinator", engine},
	{"SameCoordinator: any coordinator confirms a commit", "kafka/internal/txn/producer_epoch.go", []string{
		"broker != tx.coordinator", "broker < 0",
	}, "TestDeposedCoordinatorConfirmsNoCommit", "kafka/internal/txn"},
	{"DoubtReopened: the abort of a reopened transaction counts for the first", "kafka/internal/txn/writer_resolve.go", []string{
		"tx.reopen || ", "",
	}, "TestAbortOfReopenedTransactionDeniesNoCommit", "kafka/internal/txn"},
	{"DoubtAbort: the abort of a transaction that a late request has opened counts for the first", "kafka/internal/txn/writer_resolve.go", []string{
		" || tx.unanswered.Load()", "",
	}, "TestAbortAfterLateRequestDeniesNoCommit", "kafka/internal/txn"},
	{"a Worker repeats the outputs of a commit that a late request has followed", "kafka/internal/txn/writer_resolve.go", []string{
		" || tx.unanswered.Load()", "",
	}, "TestAbortOfEmptyTransactionRepeatsNoOutput", "integration/kafka"},
	{"version 2 aborts by InitProducerID alone", "kafka/internal/txn/producer_epoch.go", []string{
		"if p.open {", "if p.open && !w.f.client.V2 {",
	}, "TestOnlyALoweredSizeLimitIsWaitedFor", "kafka/internal/txn"},
	{"CheckAddPartitions: any coordinator adds partitions to a transaction", "kafka/internal/txn/writer_produce.go", []string{
		"return w.producer.checkCoordinator(broker)", "_ = broker\n\treturn nil",
	}, "TestDeposedCoordinatorAddsNothingToATransaction", "kafka/internal/txn"},
	{"CheckAddOffsets: any coordinator adds offsets to a transaction", "kafka/internal/txn/writer_produce.go", []string{
		"checkCoordinator(tx.coordinator); err != nil", "checkCoordinator(tx.coordinator); false",
	}, "TestDeposedCoordinatorAddsNothingToATransaction", "kafka/internal/txn"},
	{"any leader can rewind a partition", "kafka/internal/fetch/leader.go", []string{
		"common < expected.Offset", "common <= expected.Offset",
	}, "TestDeposedLeaderRewindsNothing", engine},
	{"any leader's end offset resets a position", "kafka/internal/fetch/leader.go", []string{
		"topics[at.Topic].leaderEpochs[at.Partition]", "-1",
	}, "TestDeposedLeaderResetsNoOffset", engine},
	{"a worker keeps fetching from a deposed leader", "kafka/internal/fetch/metadata.go", []string{
		"f.followLeader(key, topic)", "",
	}, "TestWorkerLeavesDeposedLeader", engine},
}
