package mutants

// operationsMutants are of the observer, revocation and the command.
var operationsMutants = []mutant{
	{"the Cassandra observer lists a dead owner", "cassandra/observer.go", []string{"!sessions[g.Session].Alive() && !h.Revoked", "false"}, "TestObserver$", ""},
	{"a revoked holder is shown as vacant", "ownership/lease/holder.go", []string{"if s.Wait > 0 {", "if false {"}, "TestForcedRevocationIsReported", ""},
	{"a revocation on Kafka ends a later tenure", "kafka/internal/slotgroup/yield.go", []string{" && g.token == r.Token", ""}, "TestRevokeMovesOnlyItsSlot", "kafka"},
	{"a yielded slot moves while its work runs", "kafka/internal/slotgroup/yield.go", []string{"if !stillOwned {", "if !stillOwned || true {"}, "TestRevokeMovesOnlyItsSlot", "kafka"},
	{"the supervisor kills after the deadline", "cmd/tenure/internal/supervisor/group.go", []string{
		"min(g.killAt, o.Deadline-killLead)", "g.killAt"}, "TestRunStopsTheGroup", "cmd/tenure"},
	{"background processes are stopped when the command exits", "cmd/tenure/internal/supervisor/group.go", []string{
		"g.Exited && g.interrupted", "g.Exited"}, "TestRunWaitsForProcessSubstitution", "cmd/tenure"},
	{"the lock is released while background processes run", "cmd/tenure/internal/supervisor/group.go", []string{
		"return g.groupEnded && len(g.descendants().children()) == 0", "return g.Exited"}, "TestRunKeepsTheLock", "cmd/tenure"},
	{"the lock is released while a descendant outside the group runs", "cmd/tenure/internal/supervisor/group.go", []string{
		"g.groupEnded && len(g.descendants().children()) == 0", "g.groupEnded"}, "TestNoDescendantOutlives", "cmd/tenure"},
	{"the daemon of a command that was told to stop survives", "cmd/tenure/internal/supervisor/group.go", []string{
		"g.Finished = !signalled && g.killAt == 0", "g.Finished = signalled || g.killAt == 0"}, "TestNoDescendantOutlives", "cmd/tenure"},
	{"the descendants of a killed supervisor survive", "cmd/tenure/internal/supervisor/orphans_linux.go", []string{
		"if !adopting {", "if adopting {"}, "TestNoDescendantOutlives", "cmd/tenure"},
	{"the daemon of a finished command is stopped", "cmd/tenure/internal/supervisor/descendants.go", []string{
		"if r.Finished && !r.NoDaemons {", "if false {"}, "TestDaemonOfAFinished", "cmd/tenure"},
	{"the child of setsid counts as a daemon", "cmd/tenure/internal/supervisor/setsid.go", []string{
		"if len(leaders) == 0 {", "if len(leaders) >= 0 {"}, "TestCommandUnderSetsid", "cmd/tenure"},
	{"a time limit spares a daemon", "cmd/tenure/internal/supervisor/group.go", []string{
		"g.Finished = false // The stop includes daemons.", ""}, "TestStopIncludesTheDaemon", "cmd/tenure"},
	{"an interrupted job reports success", "cmd/tenure/internal/supervisor/group.go", []string{
		"if g.Exited {", "if false {"}, "TestRunSignalsBackground", "cmd/tenure"},
	{"a run does not take its name in the queue of --group", "cmd/tenure/internal/runlock/service_lock.go", []string{
		"parts := []*ownership.Tenure{job}\n\tif l.queued {", "parts := []*ownership.Tenure{job}\n\tif false {"}, "TestRunExcludesAServiceInTheQueue", "cmd/tenure"},
	{"a run overlooks a scheduled job that has never run", "cmd/tenure/internal/runlock/service_lock.go", []string{
		"u.Known || u.Scheduled", "u.Known"}, "TestRunRefusesAScheduledJob", "cmd/tenure"},
	{"a run continues when a service takes its name", "cmd/tenure/internal/runlock/service_lock.go", []string{
		"case u.Known:", "case false:"}, "TestRunStopsWhenAServiceTakesItsName", "cmd/tenure"},
	{"a run takes a hidden claims topic for a missing one", "cmd/tenure/internal/runlock/service_log.go", []string{
		"return fmt.Errorf(\"%w: %w\", errHiddenTopic, err)", "_ = fmt.Sprint()\n\t\treturn nil"}, "TestRunWarnsOfAHiddenClaimsTopic", "cmd/tenure"},
	{"a run outlives its tenure in the queue", "cmd/tenure/internal/runlock/joint_tenure.go", []string{
		"range j.current() {", "range j.current()[:1] {"}, "TestJointTenureEndsWithAnyPart", ""},
	{"a signal to every process is forwarded too", "cmd/tenure/internal/supervisor/group.go", []string{
		"if broadcast {", "if broadcast && false {"}, "TestRunDoesNotRepeatABroadcast$", "cmd/tenure"},
	{"a run whose signal was still held reports success", "cmd/tenure/internal/supervisor/group.go", []string{
		"!g.Exited && g.forwarded[s]", "!g.Exited"}, "TestRunIsInterruptedIf", "cmd/tenure"},
	{"status exits with 0 although something is unknown", "cmd/tenure/internal/overview/report.go", []string{
		"case r.count(Unknown) > 0:", "case false:"}, "TestStatusOfNothingIsUnknown", "cmd/tenure"},
	{"status takes a failed read for healthy", "cmd/tenure/internal/overview/report.go", []string{
		"Health: Unknown, State", "Health: Healthy, State"}, "TestStatusShowsDeniedTablesAsUnknown", "cmd/tenure"},
	{"the scan of journals takes an operation id for an entry", "cassandra/admin_scans.go", []string{
		`if row.item <= "entry" {`, "if true {"}, "TestJournalsAreReadInPages", "cmd/tenure"},
	{"status omits a group that it cannot read", "cmd/tenure/internal/overview/kafka.go", []string{
		"c.in(group).addUnknown(kindGroup, group, c.readGroup(ctx, group))", "_ = c.readGroup(ctx, group)"}, "TestStatusOutlastsAHangingGroup", "cmd/tenure"},
	{"status ignores that ACLs hide topics", "cmd/tenure/internal/overview/kafka.go", []string{
		"if backend.IsDenied(err) {", "if backend.IsDenied(err) {\ndenied = nil"}, "TestStatusShowsWhatACLsHideAsUnknown", "cmd/tenure"},
	{"status omits a shard set that it cannot read", "cmd/tenure/internal/overview/work.go", []string{
		"s.addUnknown(kindSet, set.Name, err)", "_ = err"}, "TestStatusShowsWhatACLsHideAsUnknown", "cmd/tenure"},
	{"status takes an unreadable job for healthy", "cmd/tenure/internal/overview/work.go", []string{
		"row.Health = Unknown", "row.Health = Healthy"}, "TestStatusOfJobs", "cmd/tenure"},
	{"status takes a hung load for healthy", "internal/sharding/supervise/advance.go", []string{
		"e.slow = true", "e.slow = false"}, "TestStatusShowsALongLoad", "cmd/tenure"},
	{"status takes a short transaction for the last long one", "cmd/tenure/internal/sinkadmin/summary.go", []string{
		" && *p.status.LongTransaction == p.stable", ""}, "TestStatusLeadsToTheRepair", "cmd/tenure"},
	{"status takes a waiting crash candidate for healthy", "internal/sharding/quarantine/observe.go", []string{
		" || v.Crashes < 0", ""}, "TestStatusShowsACrashLoop", "cmd/tenure"},
	{"status offers a skip as the next command", "cmd/tenure/internal/overview/kafka_group.go", []string{
		"g.in(\"\").command(\"status sink\", g.group)", "g.withFlags(p.Commands[len(p.Commands)-1])"}, "TestStatusLeadsToTheRepair", "cmd/tenure"},
	{"a job is listed only while its group exists", "cmd/tenure/internal/backend/kafka_jobs.go", []string{
		"if !slices.Contains(own, s.Group) {", "if s.Guessed || !slices.Contains(own, s.Group) {"}, "TestJobStaysListed", "cmd/tenure"},
	{"a standby claims to lead", "cmd/tenure/internal/run/listen.go", []string{
		"t == nil || t.State()", "t != nil && t.State()"}, "TestStandbyIsReadyAndDoesNotLead/cassandra", "cmd/tenure"},
	{"process 1 reaps its own supervisor", "cmd/tenure/internal/supervisor/orphans_linux.go", []string{
		" && !ownChildren.pids[pid]", ""}, "TestProcessOne", "cmd/tenure"},
}
