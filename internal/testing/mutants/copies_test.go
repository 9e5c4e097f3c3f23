package mutants

// copyMutants are of the rules for tables that were copied, truncated or restored, and for schema statements without a response.
var copyMutants = []mutant{
	{"an audit is planned without a deadline", "ownership/lease/audit.go", []string{"min(o.clock.Until(spread), o.clock.Until(batch[0].auditDue))", "o.clock.Until(spread)"}, "TestEveryGrantIsAudited", "ownership/lease"},
	{"a failed audit counts as done", "ownership/lease/audit.go", []string{"s.auditBatch(slices.Clone(batch)) != nil", "s.auditBatch(slices.Clone(batch)) != nil && false"}, "TestFailedAuditIsRepeatedSoon", "ownership/lease"},
	{"a session without a TTL is not waited out", "ownership/lease/permanent.go", []string{"wait = row.TTL + o.timing.Skew", "wait = 0"}, "TestPermanentSessionIsWaitedOut", "ownership/lease"},
	{"a session without a TTL is ended although it has renewed", "ownership/lease/permanent.go", []string{"	res := o.store.Kill(", "	row, _ = o.store.Session(ctx, id)\n	res := o.store.Kill("}, "TestPermanentSessionThatRenews", "ownership/lease"},
	{"a waiter overlooks a session without a TTL", "ownership/lease/poll.go", []string{" && (!s.Permanent || w.watches())", ""}, "TestWaiterEndsASession", ""},
	{"a copied certificate never ages", "cassandra/internal/leasestore/sessions.go", []string{"expect != nil && *expect < 0", "false"}, "TestCopiedCertificateAges", ""},
	{"every replication record counts as copied", "cassandra/internal/replication/record.go", []string{"copied || err != nil", "copied || err == nil"}, "TestCopiedReplicationRecord", ""},
	{"a session outlasts a change of the settings", "ownership/lease/settings.go", []string{"			s.lose(err)\n", ""}, "TestOtherSettingsEndTheSession", ""},
	{"a session opens under other settings", "ownership/lease/settings.go", []string{"if !o.settingsChanged.Load() {", "if true {"}, "TestOtherSettingsEndTheSession", ""},
	{"a member ignores another size of its set", "internal/sharding/leased/audit.go", []string{"(err); differs {", "(err); differs && false {"}, "TestMemberOfARedefinedSet", ""},
	{"a revived shard stays with its former owner", "internal/sharding/leased/balance.go", []string{"			b.releaseRevived(ctx, s)\n", ""}, "TestRevivedGrant", ""},
	{"an unanswered CREATE goes to another node", "cassandra/internal/cqlclient/schema_change.go", []string{"Host: coordinator, Direct: true, ", ""}, "TestUnansweredCreateStays", ""},
	{"an unanswered CREATE goes to an unknown node", "cassandra/internal/cqlclient/schema_change.go", []string{"Host: coordinator, Direct: true", "Host: coordinator"}, "TestUnansweredCreateIsNotSent", ""},
	{"an unanswered CREATE counts as applied", "cassandra/internal/cqlclient/schema_change.go", []string{"case exists(ctx):", "case true:"}, "TestUnansweredCreateIsNotSent", ""},
}
