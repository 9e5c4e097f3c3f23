package mutants

const schemaTests = "integration/schema"

var binderMutants = []mutant{
	{"a journal commits values of an old schema", "cassandra/internal/binder/binder.go", []string{
		"if b.schema.version == s.schema.version {", "if true {"}, "TestJournalFollowsRecreatedTable", ""},
	{"types come from the driver's cache", "cassandra/internal/binder/cache.go", []string{
		`fmt.Sprintf("%s /* schema %v */", text, s.version)`, "text"}, "TestJournalFollowsRecreatedTable", ""},
	{"a value is blamed under an old schema", "cassandra/internal/binder/binder.go", []string{
		"			last = nil\n", "			return bound, err\n"}, "TestValueIsNotBlamedUnderOldSchema", ""},
	{"the server's refusal of old bytes is blamed on the values", "cassandra/writer_retry.go", []string{
		"p.calls = w.verify(ctx, p.calls)", ""}, "TestJournalFollowsRecreatedTable", ""},
	{"an entry is applied to a recreated table with its old bytes", "cassandra/internal/binder/replay.go", []string{
		"if m.Text != text && m.Text != statement.Stored {", "if false {"}, "TestJournalFollowsRecreatedTable", ""},
	{"a table that is recreated during a takeover goes unnoticed", "cassandra/writer_schema.go", []string{
		" || !w.schemaVerified", ""}, "TestTableRecreatedDuringTakeOver", ""},
	{"a slow takeover relies on an old read by another writer", "cassandra/writer_schema.go", []string{
		"s.ConfirmedSince(oldest)", "s.ConfirmedSince(s.readAt)"}, "TestSlowTakeoverReliesOnlyOn", ""},
	{"a caller shares a read that began before its call", "cassandra/internal/cqlclient/shared_read.go", []string{
		"previous.began.IsZero() {", "(previous.began.IsZero() || time.Since(previous.began) < 5*time.Millisecond) {"}, "TestCallersShareOnlyARead", ""},
	{"a caller shares the answer of another node", "cassandra/internal/cqlclient/shared_read.go", []string{
		" && round.host == c.coordinatorOf(ctx, route).host", ""}, "TestAnswerOfAnotherNodeIsNotShared", ""},
	{"a failed read is shared", "cassandra/internal/cqlclient/shared_read.go", []string{
		`round.host != "" && `, `round.host == "" || `}, "TestCancelledCallerFailsNoOther", ""},
	{"the statement cache has no limit in bytes", "cassandra/internal/binder/statement_cache.go", []string{
		" && c.bytes+bytes <= maxCachedBytes", ""}, "TestStatementCacheIsBoundedInBytes", ""},
	{"a fence does not notice ALTER TYPE", "cassandra/writer_schema.go", []string{"b.MayBeOutdated() || ", ""}, "TestAlteredTypeIsFollowed/fence", schemaTests},
	{"a fence does not notice a column that was added again", "cassandra/internal/binder/bound.go", []string{" || b.fromString\n", "\n"}, "TestColumnAddedAgainIsFollowed/fence", schemaTests},
	{"a query keeps the types of a dropped table", "cassandra/internal/binder/binder.go", []string{"if b.version.Load() == nil {", "if true {\n\t\treturn cql, nil\n\t}\n\tif b.version.Load() == nil {"}, "TestQueryFollowsRecreatedTable", schemaTests},
	{"a journal commits 'now' within a collection", "cassandra/internal/binder/replay.go", []string{"if hasNow(t.Part(i), part) {", "if hasNow(t.Part(i), part) && false {"}, "TestNowIsRefusedAtAnyDepth", schemaTests},
	{"a journal writes to a table that a node is still opening", "cassandra/internal/binder/table.go", []string{
		"if err == nil && s.cache.cfg.Replayed {", "if false {"}, "TestJournalWaitsForNodesToOpenNewTable", ""},
	{"a zero vector is committed", "cassandra/internal/binder/index.go", []string{"if zero && index.Cosine {", "if false {"}, "TestVectorChecksAgreeWithServer/journal", schemaTests},
	{"a value over an index's limit is committed", "cassandra/internal/binder/index.go", []string{"math.MaxUint16 - 1", "math.MaxUint16"}, "TestIndexChecksAgreeWithServer/legacy", schemaTests},
	{"a journal writes list elements", "cassandra/internal/binder/replay.go", []string{"if len(elements) > 0 {", "if len(elements) < 0 {"}, "TestJournalRefusesBeforeCommit", ""},
	{"a value of another driver is stored", "internal/drivers/cqlvalue/foreign.go", []string{"return foreignEncoder", "return driverEncoder"}, "TestForeignValuesAreRefusedEverywhere", ""},
	{"the fields of a gocqlx struct are not checked", "internal/drivers/cqlvalue/gocqlx.go", []string{"range t.Elements {", "range t.Elements[:0] {"}, "TestForeignValuesAreRefused", "internal/drivers/cqlvalue"},
	{"a struct of an unknown gocqlx is stored unchecked", "internal/drivers/cqlvalue/gocqlx.go", []string{
		"reflect.Value]() {\n\t\treturn unknownGocqlx(wrapper.Type())", "reflect.Value]() {\n\t\treturn nil"}, "TestChangedGocqlxWrapperIsRefused", "internal/drivers/cqlvalue"},
	{"a schema version counts as a coordinator's recovery", "cassandra/internal/sysschema/tables.go", []string{"r.Local = true", ""}, "TestJournalLeavesIsolatedCoordinator", ""},
	{"a null element that a node cannot replay is stored", "cassandra/internal/binder/bound.go", []string{"b.checkNullElements()", "nil"}, "TestNullElementsAreNotStored", schemaTests},
}
