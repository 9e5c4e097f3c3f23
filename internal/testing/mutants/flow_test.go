package mutants

// flowMutants send or fetch more than a slow link delivers.
var flowMutants = []mutant{
	{"a request that has timed out is repeated unchanged", "kafka/internal/txnclient/produce_flow.go", []string{
		"c.Window.Refuse(bytes)", "",
	}, "TestLargeRecordsCrossAVerySlowLink", engine},
	{"a response that is arriving times out", "kafka/internal/kclient/progress_conn.go", []string{
		"case n > 0:", "case false:",
	}, "TestLargeRecordsCrossAVerySlowLink", engine},
	{"a changelog has batches that a quota does not admit", "kafka/internal/txn/writer_produce.go", []string{
		"if tx.isChangelog(topic)", "if false",
	}, "TestRestoreCrossesASlowLink", engine},
}
