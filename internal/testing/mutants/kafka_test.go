package mutants

// kafkaMutants break ownership over a consumer group and its claims log.
var kafkaMutants = []mutant{
	// Conversion to KIP-848.
	{"assignments have no mark", "kafka/internal/slotgroup/yield.go", []string{"return markedPlan{plan}", "return plan"}, "TestMarkedAssignment", ""},
	{"an unmarked assignment is trusted", "kafka/internal/slotgroup/assignment.go", []string{"if m.session.marked {", "if true {"}, "TestConvertedGroupGivesNoNewSlots", ""},
	{"a slot that another member lists is taken", "kafka/internal/groupinfo/members.go", []string{"if id == member {", "if id != \"\" {"}, "TestExclusiveSlots", "kafka/internal/groupinfo"},
	{"a readmitted member keeps its slots", "kafka/internal/slotgroup/assignment.go", []string{" && !m.session.lapsed", ""}, "TestSessionThatMayHaveExpired", ""},
	{"a slot that moved in one round can still commit", "kafka/internal/slotgroup/rebalance.go", []string{"m.session.missedGeneration && !m.session.marked", "false"}, "TestRevokedSlotCannotCommit", ""},
	{"a readmitted member keeps its tokens", "kafka/internal/slotgroup/rebalance.go", []string{"if m.session.lapsed {", "if false {"}, "TestSessionThatMayHaveExpired", ""},
	{"a readmitted member's proof counts", "kafka/internal/slotgroup/heartbeat.go", []string{"&& m.session.lapsed", "&& false"}, "TestSessionThatMayHaveExpired", ""},
	{"a readmitted member lists its slots as current", "kafka/internal/slotgroup/join.go", []string{" || s.lapsed", ""}, "TestSessionThatMayHaveExpired", ""},
	{"refused slots are not asked for again", "kafka/internal/slotgroup/monitor.go", []string{"m.cl.ForceRebalance()", ""}, "TestConvertedGroupGivesNoNewSlots", ""},

	// Rolling updates.
	{"a process that waits for the old members is unready", "kafka/internal/slotgroup/rollout.go", []string{"if e.successor {", "if false {"}, "TestRolloutFinishes", ""},
	{"a process that waits for another service is ready", "kafka/internal/slotgroup/rollout.go", []string{"len(unrelated) > 0", "false"}, "TestReleaseWithTheGroupOfAnotherService", ""},
	{"one related member makes a waiting process ready", "kafka/internal/slotgroup/rollout.go", []string{"len(unrelated) > 0", "len(unrelated) == len(group.Members)"}, "TestRolloutDoesNotWaitForAnotherService", ""},
	{"a waiting process stays ready without Kafka", "kafka/internal/slotgroup/rollout.go", []string{"refused.Add(m.timing.TTL)", "refused.Add(time.Hour)"}, "TestWaitingPodIsReadyOnly", ""},
	{"a member without its claims log is ready", "kafka/internal/slotgroup/rollout.go", []string{"m.Log(); err != nil", "m.Log(); err != nil && false"}, "TestMemberWithoutItsClaimsLog", ""},

	// Tokens.
	{"a bare offset is the token", "kafka/internal/claimlog/token.go", []string{
		"if t := ownership.Token(base) + ownership.Token(p.epoch)*epochStep; p", "if t := ownership.Token(0); p",
	}, "TestTokensRise", "kafka/internal/claimlog"},
	{"a token repeats after the log is truncated", "kafka/internal/claimlog/token.go", []string{
		"= 1 << 20\n\tMaxBase", "= 1\n\tMaxBase",
	}, "TestEpochOutrunsLostTail", "kafka/internal/claimlog"},
	{"the lowest base counts", "kafka/internal/claimlog/state.go", []string{
		"case r.Base > l.base:", "case l.base == 0 || r.Base < l.base:",
	}, "TestTokensRise|TestStateMatchesTokenFormula", "kafka/internal/claimlog"},
	{"bases share a key", "kafka/internal/claimlog/record.go", []string{
		"return basePrefix + strconv.FormatInt(r.Base, 10) + \"/\" + r.nonce", "return basePrefix + r.topic",
		"\t\"strconv\"\n", "",
	}, "TestCompactionChangesNothing", "kafka/internal/claimlog"},
	{"a base of another topic counts", "kafka/internal/claimlog/state.go", []string{
		"case r.topic != l.topic:", "case false:",
	}, "TestTokensRise", "kafka/internal/claimlog"},
	{"a base for a higher known token ends no tenure", "kafka/internal/claimlog/open.go", []string{
		"baseNonce(need)", "baseNonce(0)",
	}, "TestLateFirstBase", "kafka/internal/claimlog"},
	{"a token below a raised base stays valid", "kafka/internal/slotgroup/reconcile.go", []string{
		"case g.log == log && g.token < m.minToken:", "case false:",
	}, "TestRaise", ""},
	{"tokens are forgotten with their topic", "kafka/internal/slotgroup/log_recovery.go", []string{
		"m.ReopenLog(ctx, known,", "m.ReopenLog(ctx, min(known, 0),",
	}, "TestClaimsTopicRecreated", ""},
	{"Config.TokenFloor is ignored", "kafka/ownership.go", []string{
		"max(known, cfg.TokenFloor)", "known",
	}, "TestTokenFloor", ""},

	// Claims.
	{"a claims topic with slots keeps its tombstones only briefly", "kafka/create_topics.go", []string{
		"ClaimsLimits(cfg.queueMode())", "ClaimsLimits(true)",
	}, "TestNewClaimsTopicsHaveSmallSegmentsInEveryMode", "kafka"},
	{"an append that shares a request ignores its record's error", "kafka/internal/claimlog/batch.go", []string{
		"joined.failures[r]; err != nil", "joined.failures[r]; false",
	}, "TestAppendsBehindARequest", "kafka/internal/claimlog"},
	{"a claim that was not read back was not appended", "kafka/internal/claimlog/append.go", []string{
		"fmt.Errorf(\"%w: %d of %d claims were not read back: %w\", ownership.ErrUnknown,", "fmt.Errorf(\"%d of %d claims were not appended: %w\",",
	}, "TestUnknownAppend", "kafka/internal/claimlog"},
	{"a claim stays valid after its slot is revoked", "kafka/internal/slotgroup/reconcile.go", []string{
		"t.slot.assignment == t.assignment && ", "",
	}, "TestRevokedWhileClaiming", ""},
	{"a claim needs no proof after it", "kafka/internal/slotgroup/grant.go", []string{
		"owned && !m.session.lastProven.Before(g.proveAfter)", "owned",
	}, "TestProofFromBeforeTheClaim", ""},

	// Proofs and deadlines.
	{"a heartbeat alone is a proof", "kafka/internal/membership/proof.go", []string{
		"\tif p.CommitBroker < 0 || p.CommitCode != 0 {\n", "\tif p.HeartbeatBroker >= 0 && p.HeartbeatCode == 0 {\n\t\tp.CommitBroker, p.CommitCode, p.CommitSent = p.HeartbeatBroker, 0, p.HeartbeatSent\n\t}\n\tif p.CommitBroker < 0 || p.CommitCode != 0 {\n",
	}, "TestProofs", "kafka/internal/membership"},
	{"a heartbeat and a commit of two brokers are a proof", "kafka/internal/membership/proof.go", []string{
		"if p.HeartbeatBroker != p.CommitBroker || ", "if ",
	}, "TestProofs", "kafka/internal/membership"},
	{"a rebalance bounds no deadline", "kafka/internal/membership/proof.go", []string{
		"if r := m.stable.Add(m.RebalanceTimeout); r.Before(d) {", "if r := m.stable.Add(m.RebalanceTimeout); false {",
	}, "TestProofs", "kafka/internal/membership"},
	{"a heartbeat before SyncGroup counts as stable", "kafka/internal/slotgroup/heartbeat.go", []string{
		"\tp.Syncing = m.session.syncing\n", "",
	}, "TestDeadlineWithoutAssignment", ""},
	{"an evicted member lists its slots under the newest generation", "kafka/internal/slotgroup/join.go", []string{
		"\t\t\tgeneration = 0\n", "",
	}, "TestJoinAfterEviction", ""},
	{"an evicted member lists its slots under its old generation", "kafka/internal/slotgroup/join.go", []string{
		"generation = 0\n", "generation = min(generation, s.meta.Generation)\n",
	}, "TestJoinAfterGroupDeletion", ""},
	{"a frozen coordinator is never replaced", "kafka/internal/kclient/recovery.go", []string{
		"r.cl.ForceMetadataRefresh()\n", "_ = r\n", "r.cl.ForceMetadataRefresh()", "_ = r",
	}, "TestSilentBrokerRefreshesTheMetadata", "kafka/internal/txnclient"},
	{"a tenure has no deadline", "kafka/internal/slotgroup/grant.go", []string{
		"if g.driver.Confirm(safe, end) !=", "if g.driver.Confirm(safe.Add(time.Hour), end.Add(time.Hour)) !=",
	}, "TestCrash", ""},
	{"the group's deadline counts from the response", "kafka/internal/membership/send.go", []string{
		"\tp.HeartbeatBroker = shard", "\tp.HeartbeatSent = now.Now()\n\tp.HeartbeatBroker = shard",
	}, "TestDeadlineFromTheSend", "kafka"},
	{"proofs keep using the first generation", "kafka/internal/slotgroup/heartbeat.go", []string{
		"ID: member, Generation: generation}", "ID: member, Generation: min(generation, 1)}",
	}, "TestRevokeDrains", ""},
	{"a proof confirms a tenure whose log is invalid", "kafka/internal/slotgroup/grant.go", []string{
		" && g.log == m.log", "",
	}, "TestProofDoesNotOverrideInvalidLog", ""},

	// The group.
	{"tenures do not end inside the revoke callback", "kafka/internal/slotgroup/rebalance.go", []string{
		"\t\tm.revoke(grants)\n", "",
	}, "TestJoinAndLeave", ""},
	{"the revoke callback does not wait for the work", "kafka/internal/slotgroup/rebalance.go", []string{
		"m.mu.Unlock()\n\tm.awaitWork(grants)", "m.mu.Unlock()",
	}, "TestRevokeDrains", ""},
	{"proofs do not extend the drain of a revoked slot", "kafka/internal/slotgroup/grant.go", []string{" || g.revoked", ""}, "TestWholeDrainApplies", engine},
	{"a drain outlasts the rebalance timeout", "kafka/internal/slotgroup/rebalance.go", []string{
		"RevokeDrain(m.timing, m.cfg.RebalanceTimeout))", "m.timing.Drain)",
	}, "TestShortRebalanceTimeoutCutsTheDrain", ""},
	{"the lost callback does not wait for the work", "kafka/internal/slotgroup/rebalance.go", []string{
		"cause)\n\t}\n\tm.awaitWork(grants)", "cause)\n\t}",
	}, "TestNoHandoverBeforeDeadline", ""},
	{"tenures survive a change of member id", "kafka/internal/slotgroup/rebalance.go", []string{
		"fresh || s.assignment == 0", "s.assignment == 0",
	}, "TestMemberReplaced", ""},
	{"a claim that nobody wants counts as released by its owner", "kafka/internal/slotgroup/grant.go", []string{
		"g.slot.grant && g.state == grantDelivered", "g.slot.grant",
	}, "TestUnwantedClaim", ""},
	{"a process leaves the group while its work goes on", "kafka/internal/slotgroup/close.go", []string{
		`if workEnded && member != "" {`, `if member != "" {`, "m.leaveGroup(ctx, member)", "m.leaveGroup(context.Background(), member)"}, "TestCloseDoesNotLeaveWork", ""},
	{"a closing client rejoins while work is running", "kafka/internal/slotgroup/close.go", []string{
		"\tm.stopClient(ownership.ErrClosed)\n\tclose(m.clientStopped)\n", "\tclose(m.clientStopped)\n\ttime.Sleep(time.Second)\n\tm.stopClient(ownership.ErrClosed)\n",
	}, "TestCloseWhileASlotIsTakenAway", ""},
	{"static membership is accepted", "kafka/internal/kclient/refused_options.go", []string{
		"{\"InstanceID\", isSet,", "{\"InstanceID\", func([]any) bool { return false },",
	}, "TestOptionsThatAreRefused", ""},
	{"the coordinator's refusal ends no tenure", "kafka/internal/slotgroup/join.go", []string{"if !kclient.IsOutage(err) {", "if false {"}, "TestClientForgets", ""},
	{"a truncated log is an outage", "kafka/internal/kclient/answers.go", []string{"!truncated", "(truncated || true)"}, "TestOnlyAnAnswerFailsAFetch", "kafka/internal/kclient"},
	{"a batch that cannot be decoded is an outage", "kafka/internal/kclient/answers.go", []string{"p.HighWatermark > 0", "false"}, "TestOnlyAnAnswerFailsAFetch", "kafka/internal/kclient"},
	{"a refused connection skips the check of the TTL", "kafka/check_brokers.go", []string{"len(configs) == 0 &&", "false &&"}, "TestUnreachableBrokersFailTheirCheck", ""},
	{"a name's takeover fences the other names in its slot", "kafka/internal/txn/producer_epoch.go", []string{
		"len(u.writers) > 0", "false",
	}, "TestNamesInOneSlotAreIndependent", ""},
	{"an unresolved commit completes under another name's tenure", "kafka/internal/txn/writer_resolve.go", []string{
		"tx.canSend()", "w.canSend()",
	}, "TestUnresolvedCommitOfAnotherName", ""},
	{"a revoke ends only one name in the slot", "kafka/internal/slotgroup/slots.go", []string{
		"list = append(list, r.grant)", "list = append(list, r.grant)\nif s.assignment == 0 {\nbreak\n}",
	}, "TestEveryNameRuns", ""},
	{"a withdrawn write is committed", "kafka/internal/txn/transaction.go", []string{
		"v.offset != nil || v.withdrawable != nil", "v.offset != nil",
	}, "TestWithdrawnWrite", "kafka/internal/txn"},
	{"an observer shows a dead owner", "kafka/observer_liveness.go", []string{
		"!h.Vacant() && !v.alive(h)", "false",
	}, "TestObserver$", ""},
	{"an observer writes to the claims log", "kafka/observer_liveness.go", []string{
		"ReadOnly: true", "ReadOnly: false",
	}, "TestObserver$", ""},
	{"a shard's work runs twice in one member", "kafka/internal/slotgroup/reconcile.go", []string{" && m.canStart(s) {", " {"}, "TestShardRunsOnceAtATime", ""},
	{"an older Java leader reads a wrong generation from the subscription", "kafka/internal/groupinfo/identity.go", []string{"slices.Concat(generation, ", "slices.Concat(meta.UserData, generation, "}, "TestUserDataBeginsWithTheGeneration", "kafka/internal/groupinfo"},
	{"an unreachable coordinator stays cached", "kafka/internal/kclient/recovery.go", []string{
		"\t\tr.dropCoordinators(broker.NodeID)\n", "",
	}, "TestObserverLeavesAnUnreachableCoordinator", ""},
	{"a process learns new addresses only after an error", "kafka/internal/claimlog/open.go", []string{
		"kgo.MetadataMaxAge(10 * time.Second),", "",
	}, "TestProcessOutlivesItsSeeds", "kafka"},
	{"new clients know only the original seeds", "kafka/internal/kclient/recovery.go", []string{
		"\t\tr.replaceSeeds(addressOf(broker))\n", "",
	}, "TestProcessOutlivesItsSeeds", ""},
	{"a policy can remove the compaction of the claims topic", "kafka/compacted_topic.go", []string{
		"spec.required = map[string]*string{kclient.CleanupPolicy: new(\"compact\")}\n\tspec.optional = append([]optionalSetting{", `spec.optional = append([]optionalSetting{optional(kclient.CleanupPolicy, "compact"), `,
	}, "TestClaimsTopicIsNeverCreatedWithoutCompaction", ""},
	{"unclean elections of the internal topics go unnoticed", "kafka/check_internal.go", []string{
		"settings[uncleanEnabled] == \"true\"", "false",
	}, "TestInternalTopicsAreChecked", ""},
	{"Open takes partitions from the application's consumer", "kafka/check_group.go", []string{
		"if len(members) == 0 ||", "if true ||",
	}, "TestOpenRefusesTheGroupOfAConsumer", ""},
}
