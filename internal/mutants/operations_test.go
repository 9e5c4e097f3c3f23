package mutants

// operationsMutants are of the observer, revocation and the command.
var operationsMutants = []mutant{
	{"the Cassandra observer lists a dead owner", "cassandra/observer.go", []string{"err != nil || !sessions[g.Session].Alive()", "err != nil"}, "TestObserver$", ""},
	{"a revoked owner claims again at once", "ownership/lease/release.go", []string{"o.pauseIfRevoked(p.grant)", ""}, "TestWaiterWinsAfterRevocation", ""},
	{"a revocation on Kafka ends a later tenure", "kafka/revoke.go", []string{" && g.token == r.Token", ""}, "TestRevokeMovesOnlyItsSlot", ""},
	{"a yielded slot moves while its work runs", "kafka/yield.go", []string{"if !stillOwned {", "if !stillOwned || true {"}, "TestRevokeMovesOnlyItsSlot", ""},
	{"the supervisor kills after the deadline", "cmd/tenure/internal/supervisor/supervisor.go", []string{
		"min(terminated+o.KillAfter, o.Deadline-killLead)", "terminated + o.KillAfter"}, "TestRunStopsTheGroup", "cmd/tenure"},
}
