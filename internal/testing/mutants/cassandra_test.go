package mutants

// cassandraMutants break the Cassandra adapter's statements and its limits on the driver. Their tests run against cqlfake.
var cassandraMutants = []mutant{
	// Statements.
	{"ClaimChecksFence: a claim's batch ignores the fence", "cassandra/internal/leasestore/statements.go", []string{
		`fence: cqlclient.Build(qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket).If(qb.EqNamed("fence", "expected"))),`,
		`fence: cqlclient.Build(qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket).If(qb.NeLit("fence", "-1"))),`},
		"TestAdapterStore/per_resource", fakeTests},
	{"tokens restart after a release", "cassandra/internal/leasestore/statements.go", []string{
		`SetLit("held", "0")`, `SetLit("held", "0").SetLit("fence", "null")`},
		"TestAdapterStore/per_resource", fakeTests},
	{"tokens expire with the session", "cassandra/internal/leasestore/statements.go", []string{
		`qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket)`, `qb.Update(owned.Name()).TTL(10*time.Second).SetNamed("fence", "next").Where(bucket)`,
		"import (\n", "import (\n	\"time\"\n\n"}, "TestTokensOutliveSessions", ""},
	{"tokens expire under a default TTL", "cassandra/internal/leasestore/statements.go", []string{`.TTL(0).SetNamed("fence"`, `.SetNamed("fence"`}, "TestTokensSurviveDefaultTTL", ""},
	{"ClaimChecksRow: a claim overwrites a row that has changed", "cassandra/internal/leasestore/statements.go", []string{
		`If(append([]qb.Cmp{qb.EqNamed("attempt", "over")}, returnGrant...)...)`, `If(returnGrant...)`},
		"TestAdapterStore/per_resource", fakeTests},
	{"ReleaseChecksAttempt: a release frees whatever is there", "cassandra/internal/leasestore/statements.go", []string{
		`SetLit("owner", "''").Where(row...).If(qb.EqNamed("attempt", "expected"))),`, `SetLit("owner", "''").Where(row...).If(qb.NeLit("held", "-1"))),`,
	}, "TestAdapterStore/hashed", fakeTests},
	{"a renewal leaves a cell out", "cassandra/internal/leasestore/statements.go", []string{`Set("owner", "seq", "ttl").SetLit("revoked", "null")`, `Set("seq", "ttl").SetLit("revoked", "null")`},
		"TestAdapterStore/per_resource/.*Renew", fakeTests},
	{"a renewal's statement does not look at dead", "cassandra/internal/leasestore/statements.go", []string{
		`If(qb.EqNamed("seq", "expected"), notDead, qb.EqNamed("revoked", "acknowledged"), returnTTL)),`,
		`If(qb.EqNamed("seq", "expected"), qb.EqNamed("revoked", "acknowledged"), returnTTL)),`}, "TestStatementTexts", storeTests},
	{"RenewalChecksSeq: a renewal's statement does not look at seq", "cassandra/internal/leasestore/statements.go", []string{
		`If(qb.EqNamed("seq", "expected"), notDead, qb.EqNamed("revoked", "acknowledged"), returnTTL)),`,
		`If(notDead, qb.EqNamed("revoked", "acknowledged"), returnTTL)),`}, "TestAdapterStore/per_resource", fakeTests},
	{"CertificateStopsRenewal: a renewal applies over a certificate", "cassandra/internal/leasestore/statements.go", []string{
		`SetLit("seq", "-1").SetLit("dead", "true")`, `SetLit("dead", "true")`,
		`notDead, qb.EqNamed("revoked", "acknowledged")`, `qb.EqNamed("revoked", "acknowledged")`}, "TestAdapterStore/per_resource", fakeTests},
	{"a certificate's statement leaves seq alone", "cassandra/internal/leasestore/statements.go", []string{
		`SetLit("seq", "-1").SetLit("dead", "true")`, `SetLit("dead", "true")`}, "TestStatementTexts", storeTests},
	{"CertificateChecksSeq: a death certificate ends a live session", "cassandra/internal/leasestore/statements.go", []string{
		`SetLit("seq", "-1").SetLit("dead", "true").Set("ttl").Where(id).
			If(qb.EqNamed("seq", "expected"), notDead, returnTTL)),`,
		`SetLit("seq", "-1").SetLit("dead", "true").Set("ttl").Where(id).
			If(notDead, returnTTL)),`}, "TestAdapterStore/per_resource", fakeTests},
	{"a session's insert overwrites", "cassandra/internal/leasestore/statements.go", []string{
		`Columns("id", "owner", "seq", "ttl").Unique().TTLNamed(cqlclient.TTLParam)`, `Columns("id", "owner", "seq", "ttl").TTLNamed(cqlclient.TTLParam)`},
		"TestAdapterStore/per_resource", fakeTests},
	{"a session has no TTL", "cassandra/internal/leasestore/statements.go", []string{
		`renew: cqlclient.Build(qb.Update(session.Name()).TTLNamed(cqlclient.TTLParam).`, `renew: cqlclient.Build(qb.Update(session.Name()).`}, "TestAdapterStore/per_resource", fakeTests},
	{"FenceBeforeRows: the store's read-back reads the rows before the fence", "cassandra/internal/leasestore/grants.go", []string{
		"level cqlclient.Consistency) (lease.Bucket, error) {\n\tb := ", "level cqlclient.Consistency) (b lease.Bucket, _ error) {\n\tb = ",
		`if err := fetch(s.stmts.bucketFence`, `defer fetch(s.stmts.bucketFence`, "})); err != nil {\n\t\treturn b, err\n\t}", "}))"}, "TestReadsAreSerial", ""},
	{"the same resource twice in a claim", "cassandra/internal/leasestore/grants.go", []string{"if seen[r.Resource] {", "if false {"}, "TestClaimStatements", storeTests},
	{"a TTL below a second becomes none", "cassandra/internal/leasestore/sessions.go", []string{"if ttl < time.Second || ttl%time.Second != 0 {", "if false {"}, "TestTTLIsNeverRounded", storeTests},

	// The driver, and what its errors mean.
	{"a lightweight transaction is retried blindly", "cassandra/internal/cqlclient/client.go", []string{
		"		RetryPolicy(cqldriver.NoRetry). // a retry would hide that the first attempt was applied\n", "		RetryPolicy(&gocql.SimpleRetryPolicy{NumRetries: 3}).\n",
		"		Idempotent(false).\n", "		Idempotent(true).\n"}, "TestDriverRepeatsNothing", ""},
	{"the session's retry policy is left on", "cassandra/internal/cqlclient/client.go", []string{
		"		RetryPolicy(cqldriver.NoRetry). // a retry would hide that the first attempt was applied\n", ""}, "TestDriverRepeatsNothing", ""},
	{"the session's retry policy is left on for batches", "cassandra/internal/cqlclient/client.go", []string{
		"		RetryPolicy(cqldriver.NoRetry).\n		SpeculativeExecutionPolicy", "		SpeculativeExecutionPolicy"}, "TestDriverRepeatsNothing", ""},
	{"the last response to a repeated batch counts", "cassandra/internal/cqlclient/client.go", []string{
		"unlessRepeated(batch.Attempts(), err)", "err"}, "TestRepeatedWriteIsNotStaleAfterATakeover", ""},
	{"the last response to a repeated statement counts", "cassandra/internal/cqlclient/client.go", []string{
		"unlessRepeated(q.Attempts(), err)", "err"}, "TestRepeatedLeaseRequestIsUnknown", ""},
	{"a batch that a proxy has repeated counts as a rival's", "cassandra/fence_lwt.go", []string{
		", qb.Ne(cqlname.FenceBatchColumn))", ")"}, "TestRepeatedWriteHasATrueVerdict", ""},
	{"a write timeout counts as refused", "cassandra/internal/cqlclient/outcome.go", []string{
		"			gocql.ErrCodeBootstrapping:\n			return ownership.NotApplied\n", "			gocql.ErrCodeBootstrapping, gocql.ErrCodeWriteTimeout:\n			return ownership.NotApplied\n"},
		"TestClassify", clientTests},
	{"overloaded counts as refused", "cassandra/internal/cqlclient/outcome.go", []string{
		"			gocql.ErrCodeBootstrapping:\n			return ownership.NotApplied\n", "			gocql.ErrCodeBootstrapping, gocql.ErrCodeOverloaded:\n			return ownership.NotApplied\n"},
		"TestClassify", clientTests},
	{"unavailable at the commit's level counts as refused", "cassandra/internal/cqlclient/outcome.go", []string{"if isSerial(unavailable.Consistency) {", "if true {"}, "TestClassify", clientTests},
	{"the end of a context counts as refused", "cassandra/internal/cqlclient/outcome.go", []string{
		"		errors.Is(err, gocql.ErrUseStmt):\n		return ownership.NotApplied\n",
		"		errors.Is(err, gocql.ErrUseStmt), errors.Is(err, context.DeadlineExceeded):\n		return ownership.NotApplied\n",
		"import (\n", "import (\n\"context\"\n"}, "TestClassify", clientTests},
	{"a closed session is waited for", "cassandra/internal/leasestore/store.go", []string{
		"cqlclient.CauseOf(err) == cqlclient.CauseClosed", "false"}, "TestClosedSessionEndsTheWait", ""},
	{"a read is not linearizable", "cassandra/internal/leasestore/sessions.go", []string{
		"return s.readSession(ctx, id, s.client.Serial())", "return s.readSession(ctx, id, s.client.Quorum)"}, "TestReadsAreSerial", ""},
	{"an unresponsive coordinator is never avoided", "cassandra/internal/cqlclient/host_health.go", []string{
		"	return hostFailed // a timeout or a broken connection\n", "	return hostOK\n"}, "TestPolicyAvoidsTheSilent|TestBlame", clientTests},
	{"a host of an unknown data centre coordinates", "cassandra/internal/cqlclient/coordinator.go", []string{`|| p.DataCenter == dc`, `|| p.DataCenter == dc || h.DataCenter() == ""`}, "TestPolicyDataCenter", clientTests},
	{"a panic in gocql's replica map ends the process", "cassandra/internal/cqlclient/replicas.go", []string{"_ = recover()", ""}, "TestKeyspaceInAnotherDataCenter", ""},
}

const (
	fakeTests   = "cassandra/cqlfake"
	storeTests  = "cassandra/internal/leasestore"
	clientTests = "cassandra/internal/cqlclient"
)
