package mutants

// s3Mutants are of the fence for object stores. Their tests need SeaweedFS.
var s3Mutants = []mutant{
	{"a head is replaced without its ETag", "s3fence/store.go", []string{"in.IfMatch = &etag", `if !strings.HasSuffix(key, "/head") { in.IfMatch = &etag }`}, "TestContract/LowerTokenRefused", ""},
	{"a takeover lowers the head's token", "s3fence/takeover.go", []string{"case current.Token > w.stamp.Token:", "case false:"}, "TestContract/StrictTakeover", ""},
	{"a takeover forgets the commit that it replaces", "s3fence/head.go", []string{" || slices.Contains(h.Replaced, commit)", ""}, "TestSettleAfterManyTakeovers", ""},
	{"a 412 is never the writer's own put", "s3fence/commit.go", []string{"case current.follows(c.head.Commit):", "case c.inDoubt && current.follows(c.head.Commit):"}, "TestFailedPutsApplyOnce", ""},
	{"a server error means that a put was not applied", "s3fence/failures.go", []string{" || status >= http.StatusInternalServerError", ""}, "TestADeniedRetry", ""},
	{"a forgotten commit counts as not applied", "s3fence/commit.go", []string{" || !c.inDoubt:", " || true:"}, "TestSettleAfterManyTakeovers", ""},
	{"a former owner's duplicate is not stale", "s3fence/writer.go", []string{"if current.Commit == w.stored.Load().Commit {", "if true {"}, "TestContract/StaleWinsOverDuplicate", ""},
	{"a deleted head is created again", "s3fence/head_read.go", []string{"err = ErrHeadMissing", "err = nil"}, "TestADeletedHead", ""},
	{"the probe accepts an ignored condition", "s3fence/probe.go", []string{`return errUnsuitable("a put with "+what, "accepted", "must be refused")`, "return nil"}, "TestTheProbeRefuses", ""},
	{"the probe accepts If-Match on a missing key", "s3fence/probe.go", []string{"return errMissingKey", "return nil"}, "TestIfMatchOnAMissingKey", ""},
	{"the probe accepts MinIO of any version", "s3fence/probe.go", []string{"return errMinIO", "return nil"}, "TestMinIONeedsConsent", ""},
	{"a 429 is never the writer's own put", "s3fence/commit.go", []string{" && !isThrottled(res.err)", ""}, "TestAThrottledRepeat", ""},
	{"a refusal that was not read back means not applied", "s3fence/commit.go", []string{"c.noteCause(res.err) // Rule 1 may apply.", ""}, "TestAThrottledRepeat", ""},
	{"a write publishes a removed object again", "s3fence/commit.go", []string{"w.uploads.forget(c.published)", ""}, "TestInvalidWrites", ""},
	{"a clean-up deletes a later owner's uploads", "s3fence/cleanup.go", []string{"writer.compare(current.term()) > 0", "writer.token < 0"}, "TestAFormerOwnersCleanUp", ""},
	{"a clean-up ignores the generation", "s3fence/cleanup.go", []string{"writer.compare(current.term()) > 0", "writer.token > current.Token"}, "TestAFormerOwnersCleanUp", ""},
	{"a clean-up deletes an upload in progress", "s3fence/cleanup.go", []string{"offered[id] ||", "offered[id] && false ||"}, "TestCleanUpDeletesOnlyGarbage", ""},
	{"a clean-up ignores an unknown write", "s3fence/cleanup.go", []string{"w.lockSettled(c.r.ctx)", "w.lock(c.r.ctx)"}, "TestCleanUpSettles", ""},
	{"a clean-up does not wait for readers", "s3fence/cleanup.go", []string{"case entry.age >= grace:", "case true:"}, "TestGraceCounts", ""},
	{"a clean-up trusts its list after a restore", "s3fence/cleanup.go", []string{"uploads, err = c.garbageAmong(uploads)", "_, err = c.garbageAmong(nil)"}, "TestCleanUpSparesWhatARestored", ""},
}
