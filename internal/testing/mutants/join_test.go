package mutants

const joinTables = "kafka/internal/worker/join_tables.go"

var joinMutants = []mutant{
	{"a join trusts an outdated end", "kafka/internal/fetch/buffer.go", []string{" || s.arrived.After(arrivedBy)", ""}, "TestSilentLeaderStops", ""},
	{"a join takes a paused topic for idle", "kafka/internal/fetch/join_ends.go", []string{"s.knownEnd = end", ""}, "TestPausedTopicKeepsItsPlace", ""},
	{"a join takes a refusal for an end", "kafka/internal/fetch/end_lister.go", []string{"p.ErrorCode == 0", "true"}, "TestJoinFindsTheBacklogOfANewLeader", ""},
	{"a table silently starts after its rows", joinTables, []string{"; skipsRows {", "; skipsRows && false {"}, "TestTableThatStartsAtItsEnd", ""},
	{"a backlog silently misses compacted rows", joinTables, []string{"return found && ", "return false && found && "}, "TestBacklogThatMissesRows", ""},
	{"a running service is told to leave its state", joinTables, []string{"events.isNew && ", ""}, "TestAddedTableIsReported", ""},
}
