package mutants

const (
	tokenFile = "ownership/lease/token.go"
	timeFile  = "cassandra/internal/replication/server_time.go"
	rivalFile = "internal/fencing/writeguard/rival.go"
)

// tokenMutants let tokens fall after a loss of data, or let two tenures with one token take turns.
var tokenMutants = []mutant{
	{"TokenFromTime: a token ignores the time", tokenFile, []string{"ownership.Token(now.UnixMicro())", "min(0, ownership.Token(now.Unix()))"}, "TestTokensRiseAfterALoss", ""},
	{"TokenFromTime: a shard's token ignores the time", "internal/sharding/leased/claim.go", []string{"return store.TokenTime(ctx, bucket)", "_ = store\nreturn time.Time{}, nil"}, "TestTokensRiseAfterALoss", ""},
	{"TokenAboveFence: a clock lowers a token", tokenFile, []string{"max(known, ownership.Token(now.UnixMicro()))", "ownership.Token(now.UnixMicro())"}, "TestNoClockLowersAToken", "ownership/lease"},
	{"TimeIsBounded: a node's clock alone decides", "cassandra/internal/leasestore/grants.go", []string{"local.Before(server)", "false"}, "TestOneClockThatIsAhead", ""},
	{"TimeIsBounded: the process's clock alone decides", "cassandra/internal/leasestore/grants.go", []string{"local.Before(server)", "true"}, "TestOneClockThatIsAhead", ""},
	{"a node's time stands still between readings", timeFile, []string{"age + time.Millisecond", "0"}, "TestTokenHasTheTimeOfItsClaim", ""},
	{"a store's first token has no time", timeFile, []string{"time.Time{}, maxAge", "time.Time{}, 0"}, "TestTokenHasTheTimeOfItsClaim", ""},
	{"a corrected clock is not read again", timeFile, []string{"age < maxAge || ", "age < maxAge || !now.IsZero() || "}, "TestCorrectedClock", ""},
	{"RivalHasWon: any other holder denies a claim", "ownership/lease/claim_resolve.go", []string{"g.Token > claim.Fence && ", ""}, "TestFormerHolderDeniesNoClaim", "ownership/lease"},
	{"DenyOnlyBeforeDeadline: a successor denies an applied claim", "ownership/lease/claim_resolve.go", []string{"return c.beforeDeadline()", "return true"}, "TestSuccessorDoesNotDeny", "ownership/lease"},
	{"only a rival with the same token denies a claim", "ownership/lease/claim_resolve.go", []string{"g.Token > claim.Fence", "g.Token == claim.Next"}, "TestLoserOfAnElection", "ownership/lease"},

	{"a refused tenure goes on", "internal/fencing/writeguard/monitor.go", []string{"loseToRival(err)", ""}, "TestRivalsInAJournal", ""},
	{"NoSecondTakeover: a displaced tenure takes over again", rivalFile, []string{"access.Of(i.tenure).Takeovers.Add(location)", ""}, "TestRivalsInAJournal", ""},
	{"the later of two tenures is refused", rivalFile, []string{" || !access.Of(i.tenure).Takeovers.MayContain(location)", ""}, "TestRivalsInAJournal", ""},
	{"a tenure is its own rival", rivalFile, []string{" && stored != i.tag", ""}, "TestRivalsInAJournal", ""},
	{"a stamp without an owner is a rival", rivalFile, []string{`stamp.Owner == ""`, "false"}, "TestRivalsInAJournal", ""},
	{"two resources count as one tenure", rivalFile, []string{"stamp.Resource, ", `"", `}, "TestRivalsInAJournal", ""},
	{"the batch of a former owner counts as a rival's", "cassandra/batch_id.go", []string{"binary.BigEndian.Uint32(id[12:]) != uint32(c.token())", "false"}, "TestRivalsInAJournal", ""},
	{"a tenure forgets the fences beyond its limit", "ownership/takeovers.go", []string{"len(s.hashes) == maxTakeovers || ", "", "if !s.mayContain(hash) {", "if !s.mayContain(hash) && len(s.hashes) < maxTakeovers {"}, "TestTakeoversForgetNoFence", "ownership"},
	{"lost batches count as a rival's", "cassandra/writer_verdict.go", []string{"w.failWriter(ctx, p, ErrFenceGone, r.state)\n\tcase *r.state.seq > w.seq:", "w.failWriter(ctx, p, ErrRival, r.state)\n\tcase *r.state.seq > w.seq:"}, "TestLostBatchesAreRecoverable", ""},
	{"a takeover that meets a rival is not applied", "cassandra/fence_takeover.go", []string{"fence.Unknown, unknownError(nil, err)\n\t\t\t}\n\t\t\tvar next", "fence.NotApplied, err\n}\nvar next"}, "TestTakeOverThatMeetsARival", ""},
	{"a SQL fence lets Run retry beside a rival", "sqlfence/recoverable.go", []string{" && !writeguard.HasRival(err)", " && (true || writeguard.HasRival(err))"}, "TestRivals", "integration/sqlfence"},
	{"a SQL fence admits a second takeover", "sqlfence/takeover.go", []string{"row.token == w.stamp.Token", "false"}, "TestRivals", "integration/sqlfence"},
	{"an object-store fence lets Run retry beside a rival", "s3fence/failures.go", []string{"case writeguard.HasRival(err):", "case false && writeguard.HasRival(err):"}, "TestRivals", "integration/s3fence"},
	{"an object-store fence admits a second takeover", "s3fence/takeover.go", []string{"current.Token == w.stamp.Token", "false"}, "TestRivals", "integration/s3fence"},
}
