package mutants

// kafkaFenceMutants are of transactions under a tenure, and of the worker.
var kafkaFenceMutants = []mutant{
	{"OwnGeneration: a transaction carries the live generation", "kafka/internal/slotgroup/grant.go", []string{
		"return *g.metadata.Load(), true", "member, generation := g.m.cl.GroupMetadata()\n\treturn txnclient.GroupMeta{Member: member, Generation: generation}, true",
	}, "TestCapturedInCallbacks", ""},
	{"draining work cannot commit", "kafka/internal/slotgroup/grant.go", []string{
		"g.driver.Drain(cause, limit)", "g.driver.End(cause)",
	}, "TestWriteDuringDrain", ""},
	{"a tenure commits in the name of a later member id", "kafka/internal/slotgroup/rebalance.go", []string{
		"if member != m.session.member {", "if false {",
	}, "TestCapturedForItsMember", ""},
	{"a transaction carries the generation of its end", "kafka/internal/txn/writer_produce.go", []string{
		"tx.meta, tx.offsets)", "func() txnclient.GroupMeta { m, _ := w.g.GroupMeta(); return m }(), tx.offsets)",
	}, "TestMetadataOfTheStart", "kafka/internal/txn"},
	{"a transaction commits no offset", "kafka/internal/txn/writer_produce.go", []string{
		"deleted, err :=", "if tx != nil { return nil }; deleted, err :=",
	}, "TestLateTakeOver", "kafka/internal/txn"},
	{"an offset is committed without a member id", "kafka/internal/txnclient/offsets.go", []string{
		"m.Member == \"\" || m.Generation < 0", "false",
	}, "TestNoMemberNoCommit", "kafka/internal/txn"},
	{"the slot's state is read before InitProducerID", "kafka/internal/worker/worker.go", []string{
		"Prepare:    w.prepare,", "",
		"\tw.external.Store(", "\tw.cfg.Work = func(ctx context.Context, p *Partition) error { return errors.Join(w.prepare(ctx, p.g), cfg.Work(ctx, p)) }\n\tw.external.Store("},
		"TestInitProducerBeforeReading", engine},
	{"a takeover is deferred while a write without an offset can commit", "kafka/internal/txn/fence_deferred.go", []string{
		`!f.client.IsStable(ctx, f.defaultCommit)`, `false`,
	}, "TestLateWriteWithoutOffset", engine},
	{"a takeover is deferred although this process has used the id", "kafka/internal/txn/fence_deferred.go", []string{
		`users.used.Load() || `, ``,
	}, "TestUsedIDIsTakenOverAgain", engine},
	{"a takeover is deferred although a transaction is open", "kafka/internal/txnclient/transaction.go", []string{
		` && t.State == "Empty"`, ``,
	}, "TestOpenTransactionIsTakenOver", engine},
	{"a takeover is deferred although the brokers have not described the id", "kafka/internal/txn/fence_deferred.go", []string{
		`if idle[q.Value] {`, `if idle[q.Value] || true {`,
	}, "TestTakeoversInTurns", engine},
	{"an evicted writer leaves its transaction open", "kafka/internal/txn/writer_commit.go", []string{
		"_ = w.abortWithoutEpoch(w.f.client.Timeout)", "",
	}, "TestEvictedWriterAborts", "kafka/internal/txn"},
	{"a transaction whose end is unknown has failed", "kafka/internal/txn/writer_commit.go", []string{
		"\tcase txnclient.NotExecuted(err):", "\tcase err != nil:",
	}, "TestUnknownEnd", "kafka/internal/txn"},
	{"NewEpoch: an unanswered request does not bump the epoch", "kafka/internal/txn/writer_commit.go", []string{
		"= tx.unanswered.Load()", "= false",
	}, "TestUnansweredRequestBumpsEpoch", "kafka/internal/txn"},
	{"EpochAfterResolve: a late EndTxn can end the next transaction", "kafka/internal/txn/writer_resolve.go", []string{
		"p.unresolved, p.needsEpoch = nil, true", "p.unresolved = nil",
	}, "TestUnansweredRequestBumpsEpoch", "kafka/internal/txn"},
	{"a fenced producer is proof of a newer owner", "kafka/internal/txn/writer_verdict.go", []string{
		"if !mode.Finished(t) || class == txnclient.Fenced && !byOthers {", "if _ = byOthers; ended == nil && class != txnclient.Fenced {",
	}, "TestLateTakeOver", "kafka/internal/txn"},
	{"an evicted writer is not told that it is stale", "kafka/internal/txn/writer_verdict.go", []string{
		"evicted != nil {", "false {",
	}, "TestEvictionDuringWrite", "kafka/internal/txn"},
	{"a fenced producer takes over again without a proof", "kafka/internal/slotgroup/grant_prepare.go", []string{
		"g.readiness = needsProof", "m.startPrepare(g)",
	}, "TestProofBeforeTakingOverAgain", ""},
	{"a generation that a deposed coordinator refuses is never tried again", "kafka/internal/txn/writer_verdict.go", []string{
		">= 2*time.Second", ">= time.Hour",
	}, "TestRejectedByDeposedCoordinator", engine},
	{"the offset of a caller that left is committed", "kafka/internal/txn/transaction.go", []string{
		"v.offset != nil || v.withdrawable", "v.withdrawable",
	}, "TestCallerLeavesBeforeCommit", "kafka/internal/txn"},
	{"work begins at an offset of records that were lost", "kafka/internal/fetch/fetcher.go", []string{
		".WithEpoch(at.Epoch)", "",
	}, "TestTruncatedBelowTheOffset", engine},
	{"an offset without records is committed outside of transactions", "kafka/internal/worker/commit.go", []string{
		"\tv, err := p.transact(ctx, records, &at)\n", "\tif len(records) == 0 {\n\t\treturn p.commitPlain(ctx, at)\n\t}\n\tv, err := p.transact(ctx, records, &at)\n",
	}, "TestLateCopyOfAnOffset", engine},
	{"the initial offset is not committed", "kafka/internal/fetch/start.go", []string{
		"case offset.Offset >= 0:", "case offset.Offset >= -1:",
	}, "TestBeginsAtTheEnd", engine},
	{"the worker reads aborted records", "kafka/internal/fetch/fetcher.go", []string{"kgo.ReadCommitted()", "kgo.ReadUncommitted()"}, "TestWorkerIsolation", engine},
	{"the worker commits past markers while records are uncommitted", "kafka/internal/worker/commit.go", []string{"committed < read.SkipFrom || ", ""}, "TestMarkersWaitForCommit", engine},
	{"an old topic's offset applies to the recreated topic", "kafka/internal/fetch/start.go", []string{"case topic.RecreatedSince(offset.Metadata):", "case false:"}, "TestTopicRecreatedDuringBatch", engine},
	{"a stale broker's topic id counts as a recreation", "kafka/internal/fetch/metadata.go", []string{"coordinator != nil {", "false {"}, "TestStaleTopicIDIsIgnored", engine},
	{"a fetch without a topic id is trusted", "kafka/internal/fetch/metadata.go", []string{"\t\tfetched.TopicID = topic.ID\n", ""}, "TestTopicRecreatedDuringBatch", engine},
	{"an added partition starts at the end of its log", "kafka/internal/worker/added_partitions.go", []string{" || int(in.key.Partition) >= first.Partitions", ""}, "TestWorkerConsumesAddedPartitions", engine},
	{"a group's earlier offsets do not show which partitions were added", "kafka/internal/worker/added_partitions.go", []string{"cmp.Or(started, partitions)", "cmp.Or(partitions, started)"}, "TestStartAtTheEndSkipsNothing", engine},
	{"kgo.NoResetOffset starts a new group at the end", "kafka/internal/fetch/start.go", []string{"if o == kgo.NoResetOffset() {", "if false {"}, "TestNoResetOffsetStartsAtTheStart", engine},
	{"kgo.NoResetOffset leaves a quiet partition without an offset", "kafka/internal/fetch/fetcher.go", []string{" || isNoReset(reset)", ""}, "TestNoResetOffsetGuardsAPartitionThatWasQuiet", engine},
	{"expired records are skipped without a report", "kafka/internal/fetch/buffer.go", []string{" || first > expected && logStart > expected", ""}, "TestExpiredRecordsAreReported", engine},
	{"the end of a leader epoch is ignored", "kafka/internal/fetch/verify.go", []string{"if end.Offset >= 0 && end.Offset < at.Offset {", "if false {"}, "TestVerify$", engine},
	{"an older epoch's end confirms a position", "kafka/internal/fetch/verify.go", []string{" && end.Epoch == at.Epoch", ""}, "TestVerify$", engine},
	{"a deposed leader proves a truncation", "kafka/internal/fetch/verify.go", []string{"s.newestLeaderEpoch(ctx)}", "-1}"}, "TestVerifyDistrustsLowHighWatermark", engine},
	{"a lagging high watermark proves a truncation", "kafka/internal/fetch/verify.go", []string{" || at.Epoch < l.epoch", ""}, "TestVerifyDistrustsLowHighWatermark", engine},
	{"a fetch from an external offset continues after data loss", "kafka/internal/fetch/fetcher.go", []string{"if f.externalOffsets &&", "if false &&"}, "TestExternalOffsetsNeverReset", engine},
	{"a Suspect tenure commits an offset", "kafka/internal/worker/commit.go", []string{"err := t.CanCommit(); err != nil", "err := t.Err(); err != nil"}, "TestNoCommitWhileSuspect", engine},
	{"a transaction commits although its offset timed out", "kafka/internal/txn/writer_produce.go", []string{
		"\tif err == nil || offsetErr != nil &&", "\tif offsetErr != nil &&",
	}, "TestNothingWithoutItsOffset", "kafka/internal/txn"},
	{"a producer asks for its next epoch within a transaction", "kafka/internal/txn/writer_commit.go", []string{
		"p.open = true", "p.open = false",
	}, "TestEveryCodeInEveryAnswer", "kafka/internal/txn"},
	{"the next transaction commits a late Produce request", "kafka/internal/txn/writer_commit.go", []string{
		"= &fencingAbort{meta: tx.meta}", "= nil",
	}, "TestLateRequestsOnOldestKafka", "integration/kafka"},
	{"FencingAbort: an abort after an unanswered request leaves its epoch valid", "kafka/internal/txn/writer_commit.go", []string{
		"= &fencingAbort{meta: tx.meta}", "= nil",
	}, "TestAbortAfterUnansweredWriteSendsNoEndTxn", "kafka/internal/txn"},
	{"FenceOnlyIfOpen: the abort of an unopened transaction takes the successor's epoch", "kafka/internal/txn/writer_produce.go", []string{
		"tx.writesSent = len(tx.batches) > 0", "tx.writesSent = true",
	}, "TestAbortOfUnopenedTransactionKeepsTheSuccessorsEpoch", "kafka/internal/txn"},
	{"a Suspect tenure repeats its takeover", "kafka/fence.go", []string{
		"CancelWith(ctx, t.CommitContext())", "CancelWith(ctx, context.Background())",
	}, "TestTakeOverStopsWhenTheTenureIsSuspect", "kafka"},
	{"unanswered offsets without records are aborted under their own epoch", "kafka/internal/txn/writer_produce.go", []string{
		"	tx.writesSent = true\n", "",
	}, "TestAbortAfterUnansweredWriteSendsNoEndTxn", "kafka/internal/txn"},
	{"OffsetsOnce: a transaction of version 1 commits with unanswered offsets", "kafka/internal/txn/writer_produce.go", []string{
		"txnclient.MayStillApply(err) && ctx.Err() == nil", "false",
	}, "TestUnansweredRequestBumpsEpoch", "kafka/internal/txn"},
	{"a producer's own abort fences it", "kafka/internal/txn/producer_abort.go", []string{"next.Epoch++", ""}, "TestUnansweredRequestBumpsEpoch", "kafka/internal/txn"},
	{"a former owner aborts its successor's transaction", "kafka/internal/txn/producer_abort.go", []string{
		"class == txnclient.Fenced || class", "class",
	}, "TestFencingAbortKeepsTheSuccessorsTransaction", "kafka/internal/txn"},
	{"a leaderless partition blocks the other writes in its transaction", "kafka/internal/txn/writer_verdict.go", []string{
		"len(p.tx.unavailable) > 0", "len(p.tx.unavailable) < 0",
	}, "TestLeaderlessPartition", "kafka/internal/txn"},
	{"dropped records are not fetched again", "kafka/internal/fetch/budget.go", []string{"rewind[s.cfg.Partition] = at", "_ = at"}, "TestStalledPartitionsKeepToTheBudget", engine},
	{"the user's reset offset applies after an eviction", "kafka/internal/fetch/fetcher.go", []string{"\t\toverrides = append(overrides, kgo.ConsumeResetOffset(defaultReset))\n", ""}, "TestResetOffsetSkipsNoRetained", engine},
	{"stalled partitions keep records above the budget", "kafka/internal/fetch/budget.go", []string{"\t\t\tf.evict(aboveShare)\n", ""}, "TestStalledPartitionsKeepToTheBudget", engine},
	{"a few records keep their response alive", "kafka/internal/fetch/budget.go", []string{
		"copyContents(s.records)", "",
	}, "TestSegmentReleasesTheResponse", "kafka/internal/fetch"},
	{"spans do not count towards the budget", "kafka/internal/fetch/hooks.go", []string{"len(f.hooks.buffered) == 0", "true"}, "TestSpansKeepToTheBudget", engine},
	{"a stalled batch keeps its whole fetch alive", "kafka/internal/fetch/budget.go", []string{"whole && s.memory <= min(share, 4*s.bytes)", "!f.copyAll"}, "TestStalledPartitionsKeepToTheBudget", engine},
	{"an eviction drops the report of a gap", "kafka/internal/fetch/buffer.go", []string{"s.started || s.gap", "s.started"}, "TestTruncateKeepsWhatCannotBeFetchedAgain", "kafka/internal/fetch"},
	{"a response is decompressed without a limit", "kafka/internal/fetch/meter.go", []string{"held < m.limit", "held >= 0"}, "TestMeterRefusesBatchesAboveItsLimit", "kafka/internal/fetch"},
	{"a refused batch fails its partition", "kafka/internal/fetch/fetcher.go", []string{"errors.Is(err, errFetchLimit)", "false"}, "TestRefusedBatchesAreFetchedAgain", engine},
	{"a throttled write with small batches keeps timing out", "kafka/internal/txn/fence_pacer.go", []string{
		"f.client.SmallestBatchLimit(maxChangelogBatch)", "f.cfg.MaxBatchBytes",
	}, "TestThrottledWriteWithSmallBatches", "kafka/internal/txn"},
	{"a timeout under a quota leaves the window as it is", "kafka/internal/txn/fence_pacer.go", []string{
		"min(p.window, f.Size/4)", "p.window",
	}, "TestWriteWithManyShortThrottles", "kafka/internal/txn"},
	{"a refusal that an operator can repair ends Run", "kafka/internal/txnclient/errors.go", []string{
		"return target == ownership.ErrRecoverable && lookup(e.kerr).class != Transient", "return false",
	}, "TestLeaderLoopOutlastsRefusals", ""},
	{"Run waits for a topic that never existed", "kafka/internal/txnclient/metadata.go", []string{
		"if c.History.Existed(topic, 0) {", "if true {",
	}, "TestOnlyAKnownTopicIsWaitedFor", ""},
	{"Run repeats a record that was always too large", "kafka/internal/txnclient/history.go", []string{
		"if size <= t.accepted {", "if true {",
	}, "TestOnlyALoweredSizeLimitIsWaitedFor", "kafka/internal/txn"},
	{"a skipped marker blocks consumers until the next write", "kafka/internal/txn/writer_markers.go", []string{
		"if p.markers.empty() || p.watcher", "if true || p.watcher",
	}, "TestSkippedMarkerIsReplacedWithItsOutcome", "kafka/internal/txn"},
	{"an upgrade of the brokers goes unnoticed", "kafka/internal/txnclient/upgrade.go", []string{
		"if err != nil || isSeed", "if true || isSeed",
	}, "TestFirstMarkerAfterAnUpgradeIsReplaced", "kafka/internal/txn"},
	{"committed records without a marker are aborted", "kafka/internal/txn/writer_markers.go", []string{
		"partitions, outcome == ownership.Applied)", "partitions, outcome == ownership.Unknown)",
	}, "TestSkippedMarkerIsReplacedWithItsOutcome", "kafka/internal/txn"},
	{"a write commits aborted records that have no marker", "kafka/internal/txn/writer_commit.go", []string{
		"w.awaitMarkers(ctx, tx); err", "error(nil); err",
	}, "TestSkippedMarkerIsReplacedBeforeTheNextWrite", "kafka/internal/txn"},
	{"a write after a pause does not wait for the last marker", "kafka/internal/txn/writer_markers.go", []string{
		"overdue(id, markerPause)", "overdue(id, time.Hour)",
	}, "TestUnconfirmedMarkerBlocksOnlyItsPartition", "kafka/internal/txn"},
	{"a takeover forgets the markers of the previous tenure", "kafka/internal/txn/producer_epoch.go", []string{
		"markers: &u.markers", "markers: new(expectedMarkers)",
	}, "TestSkippedMarkerIsReplacedAfterATakeover", "kafka/internal/txn"},
	{"a former producer id's marker counts as confirmed", "kafka/internal/txn/writer_markers.go", []string{
		"w.openTransactions(ctx, id, expected, txnclient", "w.openTransactions(ctx, p.ID, expected, txnclient",
	}, "TestMarkerOfAFormerProducerIDIsChecked", "kafka/internal/txn"},
	{"a former producer id's marker is replaced under the new id", "kafka/internal/txn/writer_markers.go", []string{
		" && id == p.ID", "",
	}, "TestMarkerOfAFormerProducerIDIsChecked", "kafka/internal/txn"},
	{"a former producer id's late marker is reported as skipped", "kafka/internal/txn/writer_markers.go", []string{
		"p.needsEpoch || id != p.ID", "p.needsEpoch",
	}, "TestLateMarkerOfAFormerProducerID", "kafka/internal/txn"},
	{"any last stable offset confirms a marker", "kafka/internal/txn/writer_markers.go", []string{
		"offset >= expected[at].stableAt", "offset >= 0",
	}, "TestSkippedMarkerIsReplacedWithItsOutcome", "kafka/internal/txn"},
	{"a partition without a last stable offset counts as confirmed", "kafka/internal/txn/writer_markers.go", []string{
		"listed && offset >=", "!listed || offset >=",
	}, "TestMarkerIsCheckedWithoutALastStableOffset", "kafka/internal/txn"},
	{"the high watermark confirms a marker", "kafka/internal/txnclient/producers.go", []string{
		"readCommitted = -1, 1", "readCommitted = -1, 0",
	}, "TestSkippedMarkerIsReplacedWithItsOutcome", "kafka/internal/txn"},
	{"an earlier commit's offset confirms the marker of an abort", "kafka/internal/txn/producer_markers.go", []string{
		"m.stableAt = 0", "",
	}, "TestSkippedMarkerIsReplacedWithItsOutcome", "kafka/internal/txn"},
	{"the marker check stays off after a refusal", "kafka/internal/txn/fence_refusals.go", []string{
		"time.Now().Before(at)", "!at.IsZero()",
	}, "TestRefusedMarkerCheck", "kafka/internal/txn"},
	{"a worker does not start on brokers that report no operations", "kafka/internal/acl/acl.go", []string{
		"lists(kmsg.ACLOperationDescribe) && ", "",
	}, "TestUnreportedOperations", ""},
	{"a former owner's records without a marker are aborted", "kafka/internal/txn/producer_markers.go", []string{
		" && open.Epoch == m.abortedEpoch", "",
	}, "TestFormerOwnersRecordsAreNotAborted", "kafka/internal/txn"},
	{"a transaction outlasts the outage that has cost the previous one its marker", "kafka/internal/txn/writer_produce.go", []string{
		", w.mayLackMarker(b, err):", ":",
	}, "TestTransactionEndsWhenAMarkerMayBeSkipped", "kafka/internal/txn"},
	{"a former owner takes an epoch to replace a marker", "kafka/internal/txn/writer_markers.go", []string{
		"err := w.canSend(); err != nil", "err := w.canSend(); false",
	}, "TestFormerOwnerReplacesNoMarker", "kafka/internal/txn"},
	{"a batch that is too large for its topic is not split", "kafka/internal/txnclient/produce_request.go", []string{
		"case tooLarge && len(b.Records) > 1:", "case false:",
	}, "TestBatchesAreSplitToFitTheTopic", "kafka/internal/txn"},
	{"a transaction waits for a partition that no longer exists", "kafka/internal/txnclient/metadata.go", []string{
		" || errors.As(err, &missingPartitionError{})", "",
	}, "TestWriteFollowsATopicThatHasShrunk", "kafka/internal/txn"},
	{"a fence ignores the client's partitioner", "kafka/internal/txn/fence.go", []string{
		"c.Partitioner = p.Partitioner", "",
	}, "TestFenceUsesTheClientsProducerOptions", "kafka/internal/txn"},
}
