package mutants

var sharingMutants = []mutant{
	{"a shared transaction commits only its first offset", "kafka/internal/txn/writer_produce.go", []string{
		"tx.meta, tx.offsets)", "tx.meta, tx.offsets[:1])",
	}, "TestSharedTransactionCommitsEveryOffset", "kafka/internal/txn"},
	{"a write without an offset uses another partition's id", "kafka/internal/txn/writer_sharing.go", []string{
		"return c.Value.offset == nil", "return false",
	}, "TestWriteWithoutOffsetIsNotShared", "kafka/internal/txn"},
	{"work with external offsets shares transactions", "kafka/worker.go", []string{
		"if !w.cfg.ExternalOffsets {", "if true {",
	}, "TestWorkerSharesUnlessOffsetsAreExternal", engine},
	{"StableOffset: work starts at an offset that an open transaction includes", "kafka/internal/fetch/start.go", []string{
		"coordinator, true,", "coordinator, false,",
	}, "TestWorkWaitsForAnotherCarriersTransaction", ""},
	{"work starts before the previous owner's markers are written", "kafka/internal/fetch/markers.go", []string{
		"if len(m.ending) > 0 {", "if false {",
	}, "TestWorkWaitsForMarkers", engine},
	{"another partition's markers block a start without a limit", "kafka/internal/fetch/markers.go", []string{
		" || time.Since(m.began) >= m.Limit", "",
	}, "TestWorkWaitsForMarkers", engine},
	{"OneGeneration: a part commits under the carrier's generation", "kafka/internal/txn/writer_commit.go", []string{
		"meta != tx.meta {", "meta.Member != tx.meta.Member {",
	}, "TestPartDoesNotBorrowAGeneration", "kafka/internal/txn"},
	{"Seal: a part of an ended tenure is committed", "kafka/internal/txn/writer_commit.go", []string{
		"\t\terr = tx.seal()", "",
	}, "TestEndedPartIsLeftOut", "kafka/internal/txn"},
	{"only the first part is checked before EndTxn", "kafka/internal/txn/transaction.go", []string{
		"tx.parts {\n\t\terr = cmp.Or(err, p.seal())", "tx.parts[:1] {\n\t\terr = cmp.Or(err, p.seal())",
	}, "TestEndedPartIsLeftOut", "kafka/internal/txn"},
	{"an unknown commit is repeated although a part's tenure has ended", "kafka/internal/txn/transaction.go", []string{
		"tx.parts {\n\t\tif err := p.writer.canSend()", "tx.parts[:min(1, len(tx.parts))] {\n\t\tif err := p.writer.canSend()",
	}, "TestEveryPartSettlesAnUnknownOutcome", "kafka/internal/txn"},
	{"a shared transaction with an unknown outcome is not resolved", "kafka/internal/txn/sharing.go", []string{
		"_ = carrier.resolve(s.f.running)", "",
	}, "TestEveryPartSettlesAnUnknownOutcome", "kafka/internal/txn"},
	{"a shared transaction stays open after a failed abort", "kafka/internal/txn/sharing.go", []string{
		"carrier.producer.open && !fenced", "false",
	}, "TestAbortOfSharedTransactionOutlastsAnOutage", "kafka/internal/txn"},
	{"a carrier takes a new epoch after its tenure has ended", "kafka/internal/txn/producer_epoch.go", []string{
		"err := w.canSend(); err != nil", "err := w.canSend(); false",
	}, "TestLostCarrierTakesNoNewEpoch", "kafka/internal/txn"},
	{"a fenced carrier stays Held", "kafka/internal/txn/sharing.go", []string{
		"carrier.markFenced(tx.err)", "",
	}, "TestTakeoverOfTheCarrierFailsNoOtherPart", "kafka/internal/txn"},
	{"a fenced carrier fails every part", "kafka/internal/txn/writer_sharing.go", []string{
		"ended != nil && class == txnclient.Fenced", "class == txnclient.Fenced",
	}, "TestTakeoverOfTheCarrierFailsNoOtherPart", "kafka/internal/txn"},
	{"a part takes another's error for its own", "kafka/internal/txn/transaction.go", []string{
		"%w: %v", "%w: %w",
	}, "TestWithdrawnPartDoesNotGetAnothersError", "kafka/internal/txn"},
	{"a refused record joins the next shared transaction", "kafka/internal/txn/writer_sharing.go", []string{
		"case p.mayHaveCausedAbort():", "case false:",
	}, "TestFailingOutputHoldsUpOnlyItsPart", "kafka/internal/txn"},
	{"a refusal that names no record is retried for ever", "kafka/internal/txn/writer_sharing.go", []string{
		"w.isolation.failures++", "",
	}, "TestRefusedOffsetFailsOnlyItsPart", "kafka/internal/txn"},
	{"the offset of a deleted topic is sent again", "kafka/internal/txn/writer_produce.go", []string{
		"tx.deleted = deleted", "",
	}, "TestRefusedOffsetFailsOnlyItsPart", "kafka/internal/txn"},
	{"an id that has expired fails its partition", "kafka/internal/txn/writer_commit.go", []string{
		" || w.mayHaveExpired()", "",
	}, "TestIdleTransactionalIDIsRenewed", "kafka/internal/txn"},
}
