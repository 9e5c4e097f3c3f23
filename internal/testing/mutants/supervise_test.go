package mutants

// superviseMutants leave work on a member where it keeps failing. A scenario's limits must catch the mutant, and not only its trace.
var superviseMutants = []mutant{
	{"a sick member needs a peer without failures", "internal/sharding/supervise/rules.go", []string{"r.sick && r.peers.answer", "r.sick && r.peers.healthyAnswer"}, scenario("sick_member_beside_bad_record"), ""},
	{"a slow failure counts as a recovery", "internal/sharding/supervise/rules.go", []string{"3*max(e.took, r.took)/2 + ", ""}, scenario("sick_member_of_shards"), ""},
	{"idle members get no probe", "internal/sharding/supervise/rules.go", []string{" && r.peers.idle &&", " && false &&"}, scenario("sick_member_beside_idle_ones"), ""},
	{"a probe that has stalled proves nothing", "internal/sharding/supervise/rules.go", []string{"e.probeEndsAt = now.Add(r.margin(e.took)) //", "if e.refused { e.probeEndsAt = now.Add(r.margin(e.took)) } //"}, "TestPartitionsLeaveASickWorker/hangs", engine},
	{"a probe that gets no input proves nothing", "internal/sharding/supervise/rules.go", []string{"refuseAll := probeSucceeded ||", "refuseAll := probeSucceeded && false ||"}, "TestPartitionsLeaveASickWorker/fails", engine},
	{"a member that has recovered keeps its refusals", "internal/sharding/supervise/advance.go", []string{"healthyAgain := e.refused &&", "healthyAgain := false &&"}, scenario("sickness_changes_member"), ""},
}

func scenario(name string) string { return "TestScenarios/^" + name + "$/Limits" }
