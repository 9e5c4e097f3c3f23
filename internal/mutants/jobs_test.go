package mutants

// jobMutants are of scheduled jobs.
var jobMutants = []mutant{
	{"a late write replaces a job's record", "internal/jobstore/memory.go", []string{"m.entries[name].Revision == next.Revision-1", "true"}, "TestALateResult", ""},
	{"the last job record of a revision wins", "kafka/internal/claimlog/job.go", []string{"case revision > job.entry.Revision:", "case revision >= job.entry.Revision:"}, "TestLateJobRecords", "kafka/internal/claimlog"},
	{"a lower revision of a job wins", "kafka/internal/claimlog/job.go", []string{"case revision > job.entry.Revision:", "case revision != job.entry.Revision:"}, "TestLateJobRecords", "kafka/internal/claimlog"},
	{"a job's old records stay in the log", "kafka/internal/claimlog/job.go", []string{"job.obsolete[job.key] = true", ""}, "TestLateJobRecords", "kafka/internal/claimlog"},
	{"a job's write is not read back", "kafka/internal/claimlog/job.go", []string{"\treturn l.Job(name)", "\treturn next, nil"}, "TestOneWriteOfAJob", "kafka/internal/claimlog"},
	{"a former owner starts a tick", "internal/jobs/attempt.go", []string{"for {\n\t\tif err := t.Ensure(0); err != nil", "for {\n\t\tif err := t.Ensure(0); false"}, "TestAnEndedTenure", "internal/jobs"},
	{"a tick runs although its start was refused", "internal/jobs/attempt.go", []string{"err == nil && !c.rebase(a)", "err == nil && !c.rebase(a) && false"}, "TestARefusedStart", "internal/jobs"},
	{"a completed tick runs again", "internal/jobs/plan.go", []string{" || run.Result == Completed", ""}, "TestPlanOnce", "internal/jobs"},
	{"a later tick replaces an interrupted one", "internal/jobs/plan.go", []string{"r.Run.Failures >= MinFailures && ", ""}, "TestACrashedTick", ""},
	{"a failing tick blocks its job", "internal/jobs/plan.go", []string{"if !replaced {", "if !replaced || true {"}, "TestATickThatAlwaysFails", ""},
	{"an at-most-once tick is retried", "internal/jobs/plan.go", []string{"j.AtMostOnce || run.AtMostOnce", "j.AtMostOnce"}, "TestAtMostOnce", ""},
	{"an at-most-once tick that never ran is given up", "internal/jobs/attempt.go", []string{"a.run.Attempts--", ""}, "TestAShutdownDuringTheStart", ""},
	{"a cancelled run counts as completed", "ownership/schedule/attempt.go", []string{"case cancelled:", "case cancelled && err != nil:"}, "TestAnInterruptedTick", ""},
	{"a crash loses the report of missed ticks", "internal/jobs/attempt.go", []string{"Crashes++\n\tif record.Run.Attempts == 1 && ", "Crashes++\n\tif false && "}, "TestMissedTicksAreReported", ""},
	{"a failing replica keeps winning a job", "ownership/schedule/yield.go", []string{"return min(maxYield, period/2)", "return 0"}, "TestASickReplica", ""},
	{"a clock that is ahead cancels runs", "internal/jobs/spans.go", []string{"i >= 0 && (!skipped || position.Sub(spans[i].To) <= MaxSkew)", "i >= 0"}, "TestAClockAYearAhead", ""},
	{"a slightly slower clock runs a missed tick", "internal/jobs/spans.go", []string{"From.After(now.Add(MaxSkew))", "From.After(now)"}, "TestASmallDifference", ""},
	{"the server's clock is ignored", "internal/jobs/client.go", []string{"server.IsZero() || ", "true || "}, "TestAClockThatDiffers", "internal/jobs"},
	{"a result that an outage delayed is not awaited", "internal/jobs/attempt.go", []string{"for range polls {", "for range polls - polls {"}, "TestAResultIsRecordedAfter", ""},
	{"a failed command completes its tick", "cmd/tenure/run_once.go", []string{"case ended.Status != 0:", "case false:"}, "TestOncePer$", "cmd/tenure"},
	{"a command that was told to stop completes its tick", "cmd/tenure/run_once.go", []string{"case ended.AskedToStop:", "case false:"}, "TestOncePerAfterASignal", "cmd/tenure"},
	{"a replica that crashes in a job keeps winning it", "ownership/schedule/yield.go", []string{"y.since = now // It may", "_ = now // It may"}, "TestAReplicaThatCrashes", ""},
}
