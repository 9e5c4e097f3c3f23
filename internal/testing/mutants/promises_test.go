package mutants

// promiseMutants each break one promise of docs/safety.md. The test that .ci/core names for that promise must catch it.
var promiseMutants = []mutant{
	{"late writes: a write's condition accepts any token", "cassandra/fence_lwt.go", []string{
		`If(qb.EqNamed(cqlname.FenceColumn, "expected"), qb.EqNamed(cqlname.FenceSeqColumn, "last")`,
		`If(qb.NeLit(cqlname.FenceColumn, "-1"), qb.EqNamed(cqlname.FenceSeqColumn, "last")`,
	}, "TestLateWritesAreRefused", ""},
	{"tokens: they start again after a loss of data", tokenFile, []string{
		"ownership.Token(now.UnixMicro())", "min(0, ownership.Token(now.Unix()))",
	}, "TestTokensStrictlyIncrease/cassandra", ""},
	{"accepted writes: a batch that never arrived is accepted", "cassandra/writer_resolve.go", []string{
		"return batchUndecided", "return batchApplied",
	}, "TestAcceptedWritesAreKept/(journal|table)", ""},
	{"one tenure: the safe deadline outlasts the lease", "ownership/timing.go", []string{
		"sent.Add(t.Usable())", "sent.Add(2 * t.Usable())",
	}, "TestAtMostOneTenureIsHeld", ""},
	{"maintenance: a write needs every replica", "cassandra/internal/cqlclient/client.go", []string{
		"Quorum: gocql.Quorum", "Quorum: gocql.All",
	}, "TestOwnersOutlastMaintenance/cassandra", ""},
	{"output once: the committed offset leaves out the last record", "kafka/internal/worker/commit.go", []string{
		"Offset: at.Offset, Epoch: at.Epoch, Metadata", "Offset: max(0, at.Offset-1), Epoch: at.Epoch, Metadata",
	}, "TestWorkerOutputAppearsOnce", ""},
	{"ticks: a repeated operation id is applied again", "cassandra/fence_lwt.go", []string{
		"Columns(opTokenColumn, opBatchColumn).Unique()", "Columns(opTokenColumn, opBatchColumn)",
	}, "TestTickTakesEffectOnceOrIsReported/cassandra", ""},
}
