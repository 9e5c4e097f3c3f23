package mutants

// hostedMutants are of the rules for clusters that others configure and maintain.
var hostedMutants = []mutant{
	{"a keyspace is created in another letter case", "cassandra/schema_names.go", []string{`otherCase(names, keyspace); stored != ""`, `otherCase(names, keyspace); false`}, "TestNoKeyspaceIsCreatedInAnotherLetterCase", ""},
	{"the ownership tables are created under a second spelling", "cassandra/schema.go", []string{`other != "" {`, `other != "" && false {`}, "TestOwnershipTablesAreNotCreatedUnder", ""},
	{"a claim does not wait for a repair", "cassandra/internal/leasestore/grants.go", []string{"err = s.admitClaim(ctx, c)", "_ = s.admitClaim"}, "TestNothingIsWrittenBeforeARequiredRepair", ""},
	{"a death certificate does not wait for a repair", "cassandra/internal/leasestore/sessions.go", []string{"s.sessionRoute(id), true); err != nil", "s.sessionRoute(id), true); false"}, "TestNothingIsWrittenBeforeARequiredRepair", ""},
	{"a job's record does not wait for a repair", "cassandra/internal/leasestore/jobs.go", []string{"next.Revision == 1); err != nil", "next.Revision == 1); false"}, "TestNothingIsWrittenBeforeARequiredRepair", ""},
	{"a running process misses a change of replication", "cassandra/internal/replication/guard.go", []string{"last == nil || !maps.Equal(last.replicas, now.replicas)", "last == nil"}, "TestRaisedReplicationGrantsNoLockTwice/running", "integration/cassandra"},
	{"a repair reads only a quorum", "cassandra/internal/cqlclient/scan.go", []string{"Consistency(gocql.All)", "Consistency(gocql.Quorum)"}, "TestRaisedReplicationGrantsNoLockTwice/new", "integration/cassandra"},
	{"a repair reads only the first page", "cassandra/internal/replication/repair.go", []string{"	r.page = next\n", "	next = nil\n"}, "TestRepairContinuesWhere", ""},
	{"a change is recorded without a repair", "cassandra/internal/replication/guard.go", []string{"g.repairTables(ctx, g.progress); err != nil", "g.repairTables(ctx, g.progress); false"}, "TestSmallChangeIsRecordedOnlyAfter", ""},
	{"quorums that only touch count as overlapping", "cassandra/internal/replication/replicas.go", []string{") > all", ") >= all"}, "TestQuorumsOverlapOnly", "cassandra/internal/replication"},
	{"a proxy stands in for another data centre", "cassandra/internal/cqlclient/proxy.go", []string{"len(d.dataCenters) == 1 && !d.partialRing", "true"}, "TestProxyDoesNotStandIn", ""},
	{"a proxy stands in for nodes that can be reached", "cassandra/internal/cqlclient/proxy.go", []string{"case hasOwnAddress(host):", "case false:"}, "TestProxyIsNotUsedFor", ""},
	{"one node behind a proxy confirms a table for all", "cassandra/internal/sysschema/agreement.go", []string{", Direct: true", ""}, "TestProxiedNodeDoesNotAnswer", ""},
	{"a filter that lists the proxy removes every node", "cassandra/internal/cqlclient/proxy_filter.go", []string{"d.filterListsProxy = true", ""}, "TestSessionReconnectsThroughAProxy", ""},
	{"a silent connection through a proxy stays open", "cassandra/internal/cqlclient/proxy_silence.go", []string{"silent > maxSilentSeconds", "false"}, "TestConnectionsThatAProxyHasForgotten", ""},
	{"Tenure closes the user's SASL mechanism", "kafka/internal/kclient/sasl.go", []string{"withoutClose{m}", "m"}, "TestTheUsersSASLMechanismStaysOpen", "kafka"},
	{"the session does not reconnect through a proxy", "cassandra/internal/cqlclient/proxy.go", []string{"len(d.substitutes(host)) == 0", "true"}, "TestSessionReconnectsThroughAProxy", ""},
	{"TLS that is set after Configure is ignored", "cassandra/internal/cqlclient/topology.go", []string{"p.dialer.base.adopt(s)", "_ = p.dialer.base.adopt"}, "TestTLSThatIsSetAfterConfigure", ""},
	{"Run returns a recoverable error", "ownership/run_retry.go", []string{"!finished || !errors.Is(err, ErrRecoverable)", "true"}, "TestRunRetriesARecoverableError", "ownership"},
}
