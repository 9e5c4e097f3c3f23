package mutants

// shardMutants are of shard sets: DESIGN 9.
var shardMutants = []mutant{
	{"a member with another size joins", "internal/shardset/leased/definition.go", []string{"stored == want:", "stored.size > 0:"}, "TestConformance/WrongSize", ""},
	{"a move does not wait for requests", "ownership/shard/requests.go", []string{"defer s.requests.Done()", "s.requests.Done()"}, "TestConformance/CommitDuringMove", ""},
	{"work stops before the receiver is ready", "internal/shardset/leased/balance.go", []string{"(b.skipHandshake || ", "(true || "}, "TestFrozenReceiverGetsNothing", ""},
}
