package mutants

const simulation = "kafka/internal/simulation"

// slowMutants turn slow brokers into a stall, or keep waiting for a dead one.
var slowMutants = []mutant{
	{"a request's deadline includes the wait behind others", "kafka/internal/txnclient/client.go", []string{
		"resp, err := to.Request(ctx, req)", "ctx, cancel := context.WithTimeout(ctx, 2*time.Second)\n\tdefer cancel()\n\tresp, err := to.Request(ctx, req)",
	}, "TestWaitBehindOwnRequestsIsNoTimeout", "kafka/internal/txnclient"},
	{"a user's dialer has no timeout", "kafka/internal/kclient/dialer.go", []string{
		"context.WithTimeout(ctx, patience)", "context.WithCancel(ctx)",
	}, "TestAllRequestsToADeadBrokerFailTogether", "kafka/internal/txnclient"},
	{"a dial ends with its request", "kafka/internal/kclient/dialer.go", []string{
		"context.WithoutCancel(request)", "request",
	}, "TestDialOutlastsItsRequest", "kafka/internal/kclient"},
	{"a connection's timeout does not grow", "kafka/internal/kclient/dialer.go", []string{
		"min(2*patience, d.maxPatience)", "patience",
	}, "TestTimeoutGrowsAndShrinks", "kafka/internal/kclient"},
	{"a slow broker is taken for dead", "kafka/internal/kclient/cluster.go", []string{
		" && !slices.Contains(c.listing.addresses, address)", "",
	}, "TestSilentBrokerIsAwaitedWhileTheClusterListsIt", "kafka/internal/kclient"},
	{"a refused transaction timeout is sent again", "kafka/internal/txn/producer_epoch.go", []string{"timeout > usual && timeout == w.f.slowTimeout()", "timeout > usual && false"}, "TestSlowAnswerKeeps", "kafka"},
	{"a transaction's timeout does not grow on slow brokers", "kafka/internal/txn/fence_pacer.go", []string{
		"case f.client.IsSlow() && !f.slowTimeoutRefused.Load():", "case false:",
	}, "TestWorkerStartsAndCommitsOnSlowBrokers/Produce", "kafka"},
	{"a lost JoinGroup is not sent again", "kafka/internal/kclient/progress_conn.go", []string{
		"case kmsg.JoinGroup, kmsg.SyncGroup:", "case kmsg.SyncGroup:",
	}, "TestLostJoinOrSyncEndsNoTenure", simulation},
	{"a lost SyncGroup is not sent again", "kafka/internal/kclient/progress_conn.go", []string{
		"case kmsg.JoinGroup, kmsg.SyncGroup:", "case kmsg.JoinGroup:",
	}, "TestLostJoinOrSyncEndsNoTenure", simulation},
	{"the user's options delay the end of a dead fetch", "kafka/internal/fetch/fetcher.go", []string{
		"overrides = append(overrides, wait)", "_ = wait",
	}, "TestEveryConnectionNoticesASilentBroker", simulation},
	{"a plain commit borrows another's generation", "kafka/internal/txnclient/offsets_commit.go", []string{
		"if call.Value.meta != meta {", "if call == nil {",
	}, "TestPlainCommitsShareRequestsAndKeepTheirResults", "kafka/internal/txnclient"},
	{"slow transactions do not lower the limit", "kafka/internal/txn/fence_admission.go", []string{
		"a.limit.Store(max(minInFlight, min(fits, maxInFlight)))", "a.limit.Store(max(fits, maxInFlight))",
	}, "TestManyShardsRecoverAsSoonAsTheBrokersDo", simulation},
	{"a wait for a verdict counts as ignoring the cancellation", "internal/sharding/supervise/advance.go", []string{
		"e.stallAt = d.now.Add(r.patience)", "",
	}, "TestWaitForAVerdictIsNoStall", "internal/sharding/supervise"},
	{"a slow storage keeps moving its shards", "internal/sharding/supervise/calls.go", []string{"silence < r.tolerance", "false"}, "TestToleranceOfSilenceGrows", "internal/sharding/supervise"},
	{"the tolerance of silence does not grow", "internal/sharding/supervise/calls.go", []string{"toleranceGrowth*r.tolerance", "0"}, "TestToleranceOfSilenceGrows", "internal/sharding/supervise"},
	{"a step on slow brokers gets the time of one request", "internal/records/partition/operator.go", []string{"13 * max(", "max("}, "TestSeekFinishesOnSlowBrokers", "sink"},
}
