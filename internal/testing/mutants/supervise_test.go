package mutants

// Each of these shows what one rule gains. A scenario's limits must catch the mutant, and not only its trace.
var superviseMutants = []mutant{
	{"a probe counts while it loads its state", "internal/sharding/supervise/rules.go", []string{"p.starting[shard] = true", ""}, "TestProbeProvesNothing", ""},
	{"a shard moves without an answer", "internal/sharding/supervise/rules.go", []string{"peerSucceeded := r.sick && r.peers.answer >= r.question.ID", "peerSucceeded := r.sick"}, scenario("outage_with_deploy"), ""},
	{"a member answers as soon as it has recovered", "internal/sharding/supervise/rules.go", []string{" && !now.Before(r.answersAt())", ""}, scenario("outage_ends_unevenly"), ""},
	{"an answer ignores how long the attempts take", "internal/sharding/supervise/rules.go", []string{"r.margin(r.peers.took)", "r.settle"}, scenario("outage_outlasted_by_a_call"), ""},
	{"a success of earlier work is an answer", "internal/sharding/supervise/supervisor.go", []string{"r.succeed(e.seen,", "r.succeed(r.peers.seen,"}, scenario("outage_with_slow_records"), ""},
	{"a new shard's success ends no sickness", "internal/sharding/supervise/rules.go", []string{"r.markUnsteady(began)", "_ = began"}, scenario("outage_ends_with_a_move"), ""},
	{"a member that fails too is a better owner", "internal/sharding/supervise/rules.go", []string{"peersOnlyIdle || r.peers.healthyAnswer", "peersOnlyIdle || r.peers.answer"}, scenario("outage_of_some_partitions"), ""},
	{"a sick member needs a peer without failures", "internal/sharding/supervise/rules.go", []string{"r.sick && r.peers.answer", "r.sick && r.peers.healthyAnswer"}, scenario("sick_member_beside_bad_record"), ""},
	{"a brief failure moves a shard", "internal/sharding/supervise/rules.go", []string{"r.askedAt) < r.settle", "r.askedAt) < r.patience"}, scenario("brief_failure"), ""},
	{"a slow failure counts as a recovery", "internal/sharding/supervise/rules.go", []string{"3*max(e.took, r.took)/2 + ", ""}, scenario("sick_member_of_shards"), ""},
	{"idle members get no probe", "internal/sharding/supervise/rules.go", []string{" && r.peers.idle &&", " && false &&"}, scenario("sick_member_beside_idle_ones"), ""},
	{"a member probes without an idle peer", "internal/sharding/supervise/rules.go", []string{" && r.peers.idle &&", " &&"}, scenario("outage_of_a_lone_member"), ""},
	{"a probe that has stalled proves nothing", "internal/sharding/supervise/rules.go", []string{"e.probeEndsAt = now.Add(r.margin(e.took)) //", "if e.refused { e.probeEndsAt = now.Add(r.margin(e.took)) } //"}, "TestPartitionsLeaveASickWorker/hangs", engine},
	{"outages of the backend count against every member", "internal/sharding/supervise/rules.go", []string{"r.losses-r.peers.losses >=", "r.losses >="}, "TestRepeatedOutagesOfTheBackend", "ownership/shard"},
	{"the end of an outage causes a probe", "internal/sharding/supervise/rules.go", []string{"r.peerAskedAt = now", "_ = now"}, scenario("outage_ends_beside_idle_members"), ""},
	{"a probe that gets no input proves nothing", "internal/sharding/supervise/rules.go", []string{"refuseAll := probeSucceeded ||", "refuseAll := probeSucceeded && false ||"}, "TestPartitionsLeaveASickWorker/fails", engine},
	{"a refused partition waits for its running calls", "internal/records/partition/loop.go", []string{" || l.Supervisor.Refuses(l.Number)", ""}, "TestPartitionsLeaveAWorkerWhoseCallsTimeOut", engine},
	{"one success during an outage attracts every shard", "internal/sharding/supervise/rules.go", []string{" && !r.peers.outage", ""}, scenario("outage_spares_one_partition"), ""},
	{"a member that has recovered keeps its refusals", "internal/sharding/supervise/advance.go", []string{"healthyAgain := e.refused &&", "healthyAgain := false &&"}, scenario("sickness_changes_member"), ""},
	{"a failing record moves its partition for ever", "internal/sharding/supervise/rules.go", []string{" && !r.peers.refused[shard]", ""}, scenario("bad_record"), ""},
	{"a member forgets a shard that fails elsewhere too", "internal/sharding/supervise/advance.go", []string{"if e.refused && r.peers.failing[shard] {", "if false {"}, scenario("bad_record"), ""},
	{"a sick member gets its share back at once", "internal/sharding/supervise/advance.go", []string{"r.slowStartCap = owned + 1", "_ = owned"}, scenario("sick_member"), ""},
	{"an outage backs off to 30 s", "internal/sharding/supervise/rules.go", []string{"r.retrying <= 1 && e.failing && !r.sick && !r.peers.asking", "true"}, scenario("outage"), ""},
	{"an outage of one shard on each member backs off to 30 s", "internal/sharding/supervise/rules.go", []string{"!r.sick && !r.peers.asking", "!r.sick"}, scenario("outage_of_one_partition_each"), ""},
	{"a recovery does not end the other delays", "internal/sharding/supervise/rules.go", []string{"r.recovered = true", ""}, scenario("outage_with_many_partitions"), ""},
	{"a shard moves in exchange for a failed one", "internal/sharding/plan/refusal.go", []string{"extra[least]--", "extra[owners[shard]]--"}, "TestAShardThatFailsEverywhereMovesNoOther", "internal/sharding/plan"},
	{"a new build inherits the search", "internal/sharding/quarantine/rules.go", []string{`v.Builds != "" &&`, "false &&"}, scenario("rollback"), ""},
	{"a new build inherits the probation", "internal/sharding/probation/probation.go", []string{`r.Build == "" ||`, "true ||"}, scenario("rollback_of_a_canary"), ""},
	{"a clean exit does not end the search", "internal/sharding/quarantine/guard.go", []string{"v.Crashes >= 2 &&", "false &&"}, scenario("rollback_of_settings"), ""},
	{"a rolling deploy ends a quarantine", "internal/sharding/quarantine/guard.go", []string{"doubtful || v.Trials < failedTrials", "doubtful || !v.isConvicted()"}, "TestQuarantineOutlastsTheCleanExit", "internal/sharding/quarantine"},
	{"waiting candidates are never excused", "internal/sharding/quarantine/rules.go", []string{"v.Within > 2 &&", "false &&"}, "TestOnlyFatalShardsAreQuarantined", "internal/sharding/quarantine"},
}

func scenario(name string) string { return "TestScenarios/^" + name + "$/Limits" }
