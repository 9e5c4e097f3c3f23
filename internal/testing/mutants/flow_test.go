package mutants

// flowMutants send or fetch more than a slow link delivers.
var flowMutants = []mutant{
	{"a request that has timed out is repeated unchanged", "kafka/internal/txnclient/produce_flow.go", []string{
		"c.Window.Refuse(bytes)", "",
	}, "TestLargeRecordsCrossAVerySlowLink", engine},
	{"other requests wait behind records", "kafka/internal/txnclient/produce_flow.go", []string{
		"c.producer.Broker", "c.Kgo.Broker",
	}, "TestTakeoverDoesNotWaitBehindARecord", "kafka/internal/txn"},
	{"transactions ignore the link", "kafka/internal/txn/fence_pacer.go", []string{
		"p.client.Capacity(p.sending)", "maxWindow",
	}, "TestWorkerFillsASlowLink|TestCloseDrainsOnASlowLink", engine},
	{"each waiting commit is as large as the link allows", "kafka/internal/txn/fence_pacer.go", []string{
		" + int(f.commits.Load())", "",
	}, "TestCloseDrainsOnASlowLink", engine},
	{"the brokers' fetches fill the link's queue together", "kafka/internal/fetch/pacer.go", []string{
		"bytes >= backlogBytes", "false",
	}, "TestInputDelaysNoRenewal", engine},
	{"a response that is arriving times out", "kafka/internal/kclient/progress_conn.go", []string{
		"case n > 0:", "case false:",
	}, "TestLargeRecordsCrossAVerySlowLink", engine},
	{"a changelog has batches that a quota does not admit", "kafka/internal/txn/writer_produce.go", []string{
		"if tx.isChangelog(topic)", "if false",
	}, "TestRestoreCrossesASlowLink", engine},
}
