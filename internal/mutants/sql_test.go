package mutants

// sqlMutants are of the SQL fence. Their tests need PostgreSQL and MariaDB.
var sqlMutants = []mutant{
	{"a SQL write ignores its token check", "sqlfence/commit.go", []string{"if matched != 1 {", "if matched < 0 {"}, "TestContract/sqlite/Default/LowerTokenRefused", ""},
	{"a SQL takeover lowers the token", "sqlfence/takeover.go", []string{"if row.token > w.stamp.Token {", "if false {"}, "TestContract/sqlite/Default/StrictTakeover", ""},
	{"a read-back ignores the takeover's receipt", "sqlfence/resolve.go", []string{"|| receipt:", "|| receipt && false:"}, "TestFrozenOwner/after_commit/postgresql", ""},
	{"a read-back does not wait for the commit", "sqlfence/resolve.go", []string{"u.w.lockRow(tx)", "u.w.readRow(tx)"}, "TestContract/postgresql/Default/UnknownIsSettled", ""},
	{"statements after a rollback commit without the fence", "sqlfence/dialect.go", []string{", @@autocommit = 0", ""}, "TestFailingFunctionChangesNothing/mysql", ""},
}
