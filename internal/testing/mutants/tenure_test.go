package mutants

// tenureMutants break the state machine of a tenure, and the clock.
var tenureMutants = []mutant{
	{"SubtractSkew: the safe deadline ignores clock skew", "ownership/timing.go", []string{
		"t.TTL - t.Granularity - t.Skew - t.Margin", "t.TTL - t.Granularity - t.Margin"}, "TestTimingDefaults$", ""},
	{"SubtractGranularity: the safe deadline ignores that a TTL can end early", "ownership/timing.go", []string{
		"t.TTL - t.Granularity - t.Skew - t.Margin", "t.TTL - t.Skew - t.Margin"}, "TestTimingDefaults$", ""},
	{"Suspect lets the work go on", "ownership/tenure.go", []string{
		"if t.term.state != Held && t.period != nil {", "if t.term.state.Terminal() && t.period != nil {"}, "TestDoubtAndProof", "ownership/lease"},
	{"ReleaseAfterWork: a grant is released before its work has stopped", "ownership/tenure.go", []string{
		"if (!t.ended || t.working > 0) && now.Before(t.term.safe.Add(t.delay)) {", "if false {"},
		"TestWorkStopsBeforeTheRelease|TestCloseInOrder", "ownership/lease"},
	{"a drain outlasts the safe deadline", "ownership/drain.go", []string{"earlier(t.drainUntil, t.term.safe)", "t.drainUntil"}, "TestRenewalsExtendADrain", ""},
	{"a drain ignores renewals", "ownership/drain.go", []string{"case ev.kind == evProof:", "case false:"}, "TestRenewalsExtendADrain", ""},
	{"renewals keep the grant of hung work after its drain", "ownership/drain.go", []string{"earlier(ev.safe, t.drainUntil)", "ev.safe"}, "TestRenewalsExtendADrain", ""},
	{"a drain survives a loss", "ownership/drain.go", []string{"ev.kind == evDoubt || ev.kind == evLose || ", ""}, "TestDrainPermitsCommitsUntilItEnds", ""},
	{"two calls of Run run their bodies at once", "ownership/run_turns.go", []string{"if !u.hasTurn {\n\t\treturn errTurnTaken", "if false {\n\t\treturn errTurnTaken"}, "TestRunsTakeTurns", ""},
	{"Lost and Released are not terminal", "ownership/state.go", []string{"case t.state.Terminal():\n		return t //", "case false:\n		return t //"}, "TestStep", ""},
	{"a deadline moves backwards", "ownership/state.go", []string{"t.safe = later(t.safe, ev.safe)", "t.safe = ev.safe"}, "TestStep|TestDeadlinesNeverMoveBackwards", ""},
	{"a late confirmation makes a tenure Held", "ownership/state.go", []string{"case now.Before(ev.safe):", "case true:"}, "TestStep|TestLateProof", ""},
	{"the hard deadline is forgotten", "ownership/state.go", []string{"case !t.end.IsZero() && !now.Before(t.end):", "case false:"}, "TestStep", ""},
	{"the safe deadline passes unnoticed", "ownership/state.go", []string{"case t.state == Held && !now.Before(t.safe):", "case false:"}, "TestStep", ""},
	{"a release in doubt counts as a release", "ownership/state.go", []string{
		"		if t.state == Held {\n			t.state = Released\n		} else {\n			t.state = Lost\n		}", "		t.state = Released"}, "TestStep|TestReleaseInDoubt", ""},
	{"stalled work keeps its tenure", "ownership/tenure.go", []string{
		"case t.watched() &&", "case false &&"}, "TestWatchdog", ""},
	{"the clock stands still in a suspend", "internal/base/clock/clock.go", []string{"return bootClock(boottime)", "return runtimeClock()"},
		"TestSystemUsesBootTimeWhereThereIsOne", ""},
	{"a clock that is taken away stands still", "internal/base/clock/clock.go", []string{
		"elapsed = time.Since(c.base) + time.Duration(c.asleep.Load())", "elapsed = time.Duration(c.asleep.Load())"}, "TestBootClockThatIsTakenAwayGoesOn", ""},
}
