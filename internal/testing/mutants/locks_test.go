package mutants

const lockRequest = "ownership/lock_request.go"

var lockMutants = []mutant{
	{"WithLock repeats a function that ran in doubt", lockRequest, []string{"if result != NotRun {", "if result == Ran {"}, "TestWithLockReportsALoss", ""},
	{"WithLock overlooks a doubt that has passed", lockRequest, []string{
		"doubt := doubtOfAny(exclusive)", "doubt := doubtOfAny([]context.Context{tenures[0].CommitContext()})"}, "TestWithLockNeverRepeats", ""},
	{"WithLock keeps its lock", lockRequest, []string{"defer releaseWithin(ctx, lockReleaseTimeout, tenures...)", ""}, "TestWithLockReleasesAfterAPanic", ""},
	{"TryWithLock waits for the holder", lockRequest, []string{"acquire = l.own.TryAcquire", "l.once = false\n\t\tvar cancel context.CancelFunc\n" +
		"\t\tctx, cancel = context.WithTimeout(ctx, time.Minute)\n\t\tdefer cancel()"}, "TestTryWithLockMakesOneAttempt", ""},
	{"WithLocks acquires in the order of its arguments", "ownership/lock.go", []string{
		"resources: sorted, several: true, maxWait: maxWait, body: inOrderAsked}", "resources: asked, several: true, maxWait: maxWait, body: body}\n\t_ = inOrderAsked"},
		"TestOwnership/./WithLocksInAnyOrder", "ownership/memory"},
	{"WithLocks keeps its first locks after a failure", lockRequest, []string{"\t\t\treleaseWithin(ctx, lockReleaseTimeout, tenures...)\n", ""}, "TestWithLocksReleasesAllAfterATimeout", ""},
	{"WithLocks overlooks the doubt of a later lock", lockRequest, []string{"doubt := doubtOfAny(exclusive)", "doubt := doubtOfAny(exclusive[:1])"}, "TestDoubtOfAnyLock", ""},
	{"the work of WithLocks outlasts a later lock", lockRequest, []string{"serveAll(ctx, tenures[1:], body)", "body(ctx)"}, "TestDoubtOfAnyLock", ""},
	{"the work of WithLocks sees the loss of an earlier lock late", "ownership/run.go", []string{"_ = c.parent.Err()", "_ = c.parent"}, "TestDoubtOfAnyLock", ""},
	{"the wait for a further lock counts as a stall", lockRequest, []string{"t.setUnused(true)", ""}, "TestWaitForTheNextLock", ""},
	{"the work of a lock has no watchdog", lockRequest, []string{"t.setUnused(false)", "time.AfterFunc(time.Hour, func() { t.setUnused(false) })"}, "TestWaitForTheNextLock", ""},
	{"WithLocks waits for slots", "kafka/acquire.go", []string{"lockcall.NeedsSeveral(ctx) &&", "false &&"}, "TestWithLocksIsRefused", "kafka"},
	{"a nested lock waits for itself", "ownership/nesting.go", []string{"case err == nil && !h.Vacant() &&", "case false && !h.Vacant() &&"}, "TestNestedLockFailsAtOnce", ""},
	{"a name of another backend counts as nested", "ownership/nesting.go", []string{" && ctx.Value(holdsKey{resource, h.Owner, h.Token}) != nil", ""}, "TestSameNameOnAnotherBackend", ""},
	{"work that has returned still holds its lock", "ownership/run.go", []string{"defer running.returned.Store(true)", ""}, "TestContextOfReturnedWork", ""},
	{"a timeout during a handover looks like an outage", "ownership/lease/place.go", []string{"case held != nil:", "case false:"}, "TestEveryTimeoutOfABusy", "ownership/lease"},
	{"a timeout between two calls of a process looks like an outage", "internal/adapter/waitline/waitline.go", []string{
		"if !l.grantedAt.After(middle) ||", "if !middle.IsZero() ||"}, "TestTimeoutsOfAnOverloadedLock", "kafka"},
	{"an outage of the store looks like a busy lock", "ownership/lease/place.go", []string{"case failure != nil:", "case false:"}, "TestOwnership/./OutageIsNotHeld", "ownership/memory"},
	{"an unanswered release looks like a busy lock", "ownership/lease/place.go", []string{" || p.o.releaseIsLate(p.resource)", ""}, "TestUnansweredRelease", "ownership/lease"},
	{"an unanswered removal looks like a busy lock", "kafka/internal/lockqueue/why_waiting.go", []string{
		"case m.removals.Delay() >= m.timing.RequestTimeout:", "case false:"}, "TestUnansweredReleaseIsNoBusyLock", "kafka"},
	{"the wait for an earlier name looks like an outage", lockRequest, []string{"if l.call.TakeBusy() {", "if false {"}, "TestSeveralLocksAreBusy", "ownership/lease"},
	{"a slow claim of an earlier name looks like a busy lock", lockRequest, []string{"if l.call.TakeBusy() {", "if true {"}, "TestSeveralLocksAreBusy", "ownership/lease"},
	{"an outage of the brokers looks like a busy lock", "kafka/internal/lockqueue/why_waiting.go", []string{
		"cmp.Or(m.notReady, s.renewErr)", "cmp.Or(m.notReady)"}, "TestQueueOwnership/OutageIsNotHeld", "kafka"},
}
