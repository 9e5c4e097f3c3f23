package mutants

// agedMutants are of the rules for tables that are full of tombstones, and for clusters that limit pages.
var agedMutants = []mutant{
	{"the check of the fence scans the expired ids", "cassandra/fence_probe.go", []string{"	return p\n", "	return nil\n"}, "TestAgedCluster/^fence$", "integration/cassandra"},
	{"the fence is read past the expired ids", "cassandra/fence_lwt.go", []string{"if t.probe != nil {", "if false {"}, "TestAgedCluster/^fence$", "integration/cassandra"},
	{"the read of the fence omits the batch id", "cassandra/fence_lwt.go", []string{`, qb.EqLit(cqlname.FenceBatchColumn, "null")`, ""}, contract + "/UnknownIsSettled", fakeTests},
	{"the probe is mixed with IF NOT EXISTS", "cassandra/fence_probe.go", []string{"b.Conditional && len(b.If) == 0", "false"}, "TestAgedCluster/^fence$", "integration/cassandra"},
	{"a narrowed scan skips a range", "cassandra/internal/cqlclient/scan_cursor.go", []string{"index: c.index << narrowingBits}", "index: c.index<<narrowingBits + 1}"}, "TestNarrowedScanCoversEveryToken", "cassandra/internal/cqlclient"},
	{"a repair stops at expired sessions", "cassandra/internal/replication/repair.go", []string{`all.PartitionKey = "id"`, ""}, "TestAgedCluster/^sessions$", "integration/cassandra"},
}
