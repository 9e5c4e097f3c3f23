package mutants

// leaderMutants are of failing leaders and jobs.
var leaderMutants = []mutant{
	{"a failing leader keeps its resource", "ownership/run_retry.go", []string{"\tcancel(err)\n", ""}, "TestLeadersWithAFailingDependency", ""},
	{"a failing leader ends its tenure before its work has returned", "ownership/run_retry.go", []string{
		"\tcancel(err)\n", "\tcancel(err)\n\t(&Driver{t}).End(err)\n"}, "TestFailingLeaderKeepsItsTenure", ""},
	{"a failing leader that ignores its cancellation stays", "ownership/run.go", []string{"defer loseIfIgnored(ctx, t)()", ""}, "TestFailingLeaderThatIgnores", ""},
	{"a leader that ignores its cancellation ends without ExitOnLoss", "ownership/run_ignored_cancellation.go", []string{".Lose(errIgn", ".End(errIgn"}, "TestFailingLeaderThatIgnores", ""},
	{"a failing leader acquires again at once", "ownership/run.go", []string{"awaitSuccessor(ctx, own, t)", ""}, "TestFailingLeaderLetsAStandby", ""},
	{"the errors of several servers add up", "internal/base/storewatch/monitor.go", []string{"outage.began, m.firstCalls[server], ", "outage.began, "}, "TestARunServesTheTenants", "ownership/schedule"},
	{"a call with a short deadline fails unnoticed", "internal/base/storewatch/watch.go", []string{"if TimedOut(ctx) {", "if false {"}, "TestLeaderWithShortDeadlines", "ownership"},
	{"a silent Cassandra hides behind short deadlines", "internal/base/storewatch/watch.go", []string{"wasFirst && TimedOut(ctx)", "wasFirst && false"}, "TestDroppedPacketsReachTheLimit", "cassandra"},
	{"a leader's limit does not grow", "ownership/run_retry.go", []string{"f.Lasted < l.cancelAfter", "false"}, "TestLeaderGetsMoreTime", ""},
	{"a job's limit does not grow", "ownership/schedule/watch.go", []string{"f.Lasted < w.tolerance || ", ""}, "TestEveryFiniteRunFinishes", ""},
	{"an outage uses up the attempts of a tick", "ownership/schedule/attempt.go", []string{`jobs.Interrupted, fmt.Errorf("%s%w"`, `jobs.Failed, fmt.Errorf("%s%w"`}, "TestAnOutageDoesNotUseUp", ""},
	{"a journal's load hangs unnoticed", "cassandra/journal_takeover.go", []string{"defer log.watch(ctx)()", ""}, "TestFailingCallsReachTheLimit", ""},
	{"a Kafka takeover hangs unnoticed", "kafka/internal/txn/fence_takeover.go", []string{"w.server.Failed(time.Now(), err)", ""}, "TestUnansweredCallsReachTheLimit", "kafka"},
	{"a refused Cassandra write is no failure", "cassandra/writer.go", []string{"return v, writeguard.ReportFailure(ctx, err)", "return v, err"}, "TestFailingCallsReachTheLimit", ""},
	{"a SQL statement hangs unnoticed", "sqlfence/reachable.go", []string{"w.f.startProbe(ctx)", ""},
		"TestLeaderWithoutItsDatabaseIsReplaced/postgresql/.*statement", "integration/sqlfence"},
	{"a tick with AtMostOnce is lost in a short outage", "ownership/schedule/watch.go", []string{" || w.r.job.AtMostOnce && !w.isNextTickDue()", ""}, "TestAnAtMostOnceRunWaits", ""},
}
