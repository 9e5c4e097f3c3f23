package mutants

var outboxPlanMutants = []mutant{
	{"a relay reads a backlog with the plan of an empty table", outboxRelay, []string{
		"tx.ExecContext(ctx, useIndex)", `tx.ExecContext(ctx, "SELECT")`,
	}, "TestBatchDoesNotReadTheWholeBacklog/pgx/vacuumed", "integration/outbox"},
}

var sqlPlanMutants = []mutant{
	{"a takeover keeps the plan of an empty table", "sqlfence/dialect.go", []string{
		`s.internal.configure += "; " + useIndexes`, "",
	}, "TestStatementsDoNotReadAllOperations/pgx/vacuumed", ""},
}
