package mutants

// clientMutants are of Open and its Client, in both adapters.
var clientMutants = []mutant{
	{"a client's fence ignores the serial level", "cassandra/config.go", []string{"Table:              name,\n\t\tSerial:             c.Serial,", "Table: name,"}, "TestDerivedConfigs", ""},
	{"Open creates an unreplicated keyspace unasked", "cassandra/schema.go", []string{"len(a.cfg.Replication) == 0 && a.cfg.AllowSingleReplica {", "len(a.cfg.Replication) == 0 {\na.cfg.AllowSingleReplica = true"}, "TestRefusedOpenCreatesNothing", ""},
	{"tables that another process created are used before the nodes agree", "cassandra/schema_change.go", []string{" || !a.hasMeta(ctx, id)", ""}, "TestNewTablesAreNotUsedBefore", ""},
	{"agreement on the old schema counts for new tables", "cassandra/schema_agreement.go", []string{"!binder.MayBeNew(id) ||", "true ||"}, "TestOpenWaitsForTables", ""},
	{"an application uses a table that can still be replaced", "cassandra/schema_agreement.go", []string{"if !binder.MayBeReplaced(id) {", "if true {"}, "TestNewTablesAreNotUsedBefore", ""},
	{"a shard set uses a table that can still be replaced", "cassandra/shards.go", []string{"a.hasMeta(ctx, shardsMetaID)", "true"}, "TestNewTablesAreNotUsedBefore", ""},
	{"a table is created while a node is down", "cassandra/schema_change.go", []string{"err := a.awaitAllNodes(ctx)", "var err error"}, "TestNoTableIsCreated", ""},
	{"a table is created while the nodes disagree", "cassandra/schema_change.go", []string{"		err = a.awaitAgreement(ctx)\n", ""}, "TestNoTableIsCreated", ""},
	{"a schema error moves DDL to another node", "cassandra/internal/cqlclient/host_health.go", []string{" && (s.unavailable || !r.changesSchema)", ""}, "TestSchemaChangesAvoidOnly", clientTests},
	{"Open ignores the stored settings", "cassandra/schema.go", []string{"a.verify(ctx, s, ownershipTables)", "error(nil)"}, "TestOpenRefusesOtherSettings", ""},
	{"the lease session stays open", "cassandra/lease_session.go", []string{"ctx, s.data, s.leases)", "ctx, s.data)"}, "TestOpenLeavesNoConnection", ""},
	{"a found table is used before the nodes have opened it", "cassandra/schema_agreement.go", []string{"!a.isOpen(ctx, name, id) || ctx.Err() != nil", "false"}, "TestOpenWaitsForTables", ""},
	{"a sample has no bound in bytes", "cassandra/internal/sysschema/writetime.go", []string{"total >= sampleBytes", "total < 0"}, "TestCheckBoundsItsSampleInBytes", "cassandra"},
	{"a second Close closes the session under the work", "cassandra/client.go", []string{" && !c.closeCalled.Swap(true)", ""}, "TestWorkCommitsWhileTheClientCloses", ""},
	{"a second Close closes the fence under the work", "kafka/client.go", []string{" && !c.closeCalled.Swap(true)", ""}, "TestWorkCommitsWhileTheClientCloses", ""},
	{"Open creates an unreplicated topic unasked", "kafka/config.go", []string{"c.fitReplicas = c.AllowSingleReplica", "c.fitReplicas = true"}, "TestRefusedOpenCreatesNothing", ""},
	{"a Worker creates the claims topic of a group with other consumers", "kafka/worker.go", []string{"createFirstClaimsTopic(", "ensureClaimsTopic("}, "TestWorkerReplacesConsumersOnlyAfter", ""},
	{"a sink's check ignores the other consumers of a new group", "kafka/check.go", []string{"return checkNoMembers(ctx, admin, cfg, opts)", "return nil"}, "TestCheckRefusesANewSink", "sink"},
	{"a Worker joins members that have another claims topic", "kafka/create_topics.go", []string{"checkNoMembers(", "checkNoConsumers("}, "TestWorkerRefusesAnotherClaimsTopic", ""},
	{"the brokers create the claims topic with their defaults", "kafka/internal/kclient/client.go", []string{"forOwnClient(users)", "users"}, "TestAutoCreationIsNotUsedForOwnTopics", "kafka"},
}
