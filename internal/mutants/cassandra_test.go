package mutants

// cassandraMutants are of the statements and of what the driver is allowed to do:
// DESIGN 5, against cqlfake.
var cassandraMutants = []mutant{
	// Statements.
	{"a claim's batch ignores the fence", "cassandra/tables.go", []string{
		`fence: built(qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket).If(qb.EqNamed("fence", "expected"))),`,
		`fence: built(qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket).If(qb.NeLit("fence", "-1"))),`},
		"TestAdapterStore/per_resource", fakeTests},
	{"tokens restart after a release", "cassandra/tables.go", []string{
		`deleteRow: built(qb.Delete(owned.Name()).Where(row...).If(qb.EqNamed("attempt", "expected"))),`,
		`deleteRow: built(qb.Delete(owned.Name()).Columns("fence", "held", "session", "attempt", "owner").Where(row...).If(qb.EqNamed("attempt", "expected"))),`},
		"TestAdapterStore/per_resource", fakeTests},
	{"tokens expire with the session", "cassandra/tables.go", []string{
		`qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket)`, `qb.Update(owned.Name()).TTL(10*time.Second).SetNamed("fence", "next").Where(bucket)`,
		"import (\n", "import (\n	\"time\"\n\n"}, "TestTokensOutliveSessions", ""},
	{"tokens expire under a default TTL", "cassandra/tables.go", []string{`.TTL(0).SetNamed("fence"`, `.SetNamed("fence"`}, "TestTokensSurviveDefaultTTL", ""},
	{"a claim overwrites a row that has changed", "cassandra/tables.go", []string{
		`If(append([]qb.Cmp{qb.EqNamed("attempt", "over")}, tellGrant...)...)`, `If(append([]qb.Cmp{qb.NeNamed("attempt", "over")}, tellGrant...)...)`},
		"TestAdapterStore/per_resource", fakeTests},
	{"a release removes whatever is there", "cassandra/tables.go", []string{
		`deleteRow: built(qb.Delete(owned.Name()).Where(row...).If(qb.EqNamed("attempt", "expected"))),`,
		`deleteRow: built(qb.Delete(owned.Name()).Where(row...).If(qb.NeNamed("attempt", "expected"))),`},
		"TestAdapterStore/per_resource", fakeTests},
	{"a release frees whatever is there", "cassandra/tables.go", []string{
		`SetLit("owner", "''").Where(row...).If(qb.EqNamed("attempt", "expected"))),`, `SetLit("owner", "''").Where(row...).If(qb.NeLit("held", "-1"))),`,
	}, "TestAdapterStore/hashed", fakeTests},
	{"a renewal leaves a cell out", "cassandra/tables.go", []string{`Set("owner", "seq", "ttl").SetLit("revoked", "null")`, `Set("seq", "ttl").SetLit("revoked", "null")`},
		"TestAdapterStore/per_resource/.*Renew", fakeTests},
	{"a renewal's statement does not look at dead", "cassandra/tables.go", []string{
		`If(qb.EqNamed("seq", "expected"), notDead, qb.EqNamed("revoked", "acknowledged"), tellTTL)),`,
		`If(qb.EqNamed("seq", "expected"), qb.EqNamed("revoked", "acknowledged"), tellTTL)),`}, "TestStatementTexts", ""},
	{"a renewal's statement does not look at seq", "cassandra/tables.go", []string{
		`If(qb.EqNamed("seq", "expected"), notDead, qb.EqNamed("revoked", "acknowledged"), tellTTL)),`,
		`If(notDead, qb.EqNamed("revoked", "acknowledged"), tellTTL)),`}, "TestAdapterStore/per_resource", fakeTests},
	{"a certificate's statement leaves seq alone", "cassandra/tables.go", []string{
		`SetLit("seq", "-1").SetLit("dead", "true")`, `SetLit("dead", "true")`}, "TestStatementTexts", ""},
	{"a certificate kills the living", "cassandra/tables.go", []string{
		`SetLit("seq", "-1").SetLit("dead", "true").Set("ttl").Where(id).
			If(qb.EqNamed("seq", "expected"), notDead, tellTTL)),`,
		`SetLit("seq", "-1").SetLit("dead", "true").Set("ttl").Where(id).
			If(notDead, tellTTL)),`}, "TestAdapterStore/per_resource", fakeTests},
	{"a session's insert overwrites", "cassandra/tables.go", []string{
		`Columns("id", "owner", "seq", "ttl").Unique().TTLNamed(ttlParam)`, `Columns("id", "owner", "seq", "ttl").TTLNamed(ttlParam)`},
		"TestAdapterStore/per_resource", fakeTests},
	{"a session has no TTL", "cassandra/tables.go", []string{
		`renew: built(qb.Update(session.Name()).TTLNamed(ttlParam).`, `renew: built(qb.Update(session.Name()).`}, "TestAdapterStore/per_resource", fakeTests},
	{"the store's read-back reads the rows before the fence", "cassandra/grants.go", []string{
		`if err := fetch(s.texts.bucketFence`, `defer fetch(s.texts.bucketFence`, "})); err != nil {\n\t\treturn b, err\n\t}", "}))"}, "TestReadsAreSerial", ""},
	{"the same resource twice in a claim", "cassandra/grants.go", []string{"if seen[r.Resource] {", "if false {"}, "TestClaimStatements", ""},
	{"a TTL below a second becomes none", "cassandra/statement.go", []string{"if ttl < time.Second || ttl%time.Second != 0 {", "if false {"}, "TestTTLIsNeverRounded", ""},

	// The driver, and what its errors mean.
	{"a lightweight transaction is retried blindly", "cassandra/client.go", []string{
		"		RetryPolicy(nil). // with one, gocql repeats a CAS and hides that the first was applied\n", "		RetryPolicy(&gocql.SimpleRetryPolicy{NumRetries: 3}).\n",
		"		Idempotent(false).\n", "		Idempotent(true).\n"}, "TestDriverRepeatsNothing", ""},
	{"the session's retry policy is left on", "cassandra/client.go", []string{
		"		RetryPolicy(nil). // with one, gocql repeats a CAS and hides that the first was applied\n", ""}, "TestDriverRepeatsNothing", ""},
	{"the session's retry policy is left on for batches", "cassandra/client.go", []string{
		"		RetryPolicy(nil).\n		SpeculativeExecutionPolicy", "		SpeculativeExecutionPolicy"}, "TestDriverRepeatsNothing", ""},
	{"a write timeout counts as refused", "cassandra/outcome.go", []string{
		"			gocql.ErrCodeBootstrapping:\n			return ownership.NotApplied\n", "			gocql.ErrCodeBootstrapping, gocql.ErrCodeWriteTimeout:\n			return ownership.NotApplied\n"},
		"TestClassify", ""},
	{"overloaded counts as refused", "cassandra/outcome.go", []string{
		"			gocql.ErrCodeBootstrapping:\n			return ownership.NotApplied\n", "			gocql.ErrCodeBootstrapping, gocql.ErrCodeOverloaded:\n			return ownership.NotApplied\n"},
		"TestClassify", ""},
	{"unavailable at the commit's level counts as refused", "cassandra/outcome.go", []string{"if isSerial(unavailable.Consistency) {", "if true {"}, "TestClassify", ""},
	{"the end of a context counts as refused", "cassandra/outcome.go", []string{
		"		errors.Is(err, gocql.ErrUseStmt):\n		return ownership.NotApplied\n",
		"		errors.Is(err, gocql.ErrUseStmt), errors.Is(err, context.DeadlineExceeded):\n		return ownership.NotApplied\n"}, "TestClassify", ""},
	{"a closed session is waited for", "cassandra/outcome.go", []string{
		"	if errors.Is(err, gocql.ErrSessionClosed) {\n		return &inputError", "	if false {\n		return &inputError"}, "TestClosedSessionEndsTheWait", ""},
	{"a read is not linearizable", "cassandra/store.go", []string{
		"return s.readSession(ctx, id, gocql.Consistency(s.serial))", "return s.readSession(ctx, id, s.commit)"}, "TestReadsAreSerial", ""},
	{"a silent coordinator is asked again and again", "cassandra/outcome.go", []string{
		"	return guilty // silence, a broken connection\n", "	return innocent\n"}, "TestPolicyAvoidsTheSilent|TestBlame", ""},
	{"a host of an unknown data centre coordinates", "cassandra/policy.go", []string{`|| p.dc == dc`, `|| p.dc == dc || h.DataCenter() == ""`}, "TestPolicyDataCenter", ""},
	{"a panic in gocql's replica map ends the process", "cassandra/replicas.go", []string{"_ = recover()", ""}, "TestKeyspaceInAnotherDataCenter", ""},
}

const fakeTests = "cassandra/cqlfake"
