package ownershiptest

// cases is the suite, in the order of its files.
func cases() []testCase {
	type needs = []Capability
	return []testCase{
		{name: "FirstGrant", test: testFirstGrant},
		{name: "BadNames", test: testBadNames},
		{name: "EndedContext", test: testEndedContext},
		{name: "HeldErrorNamesTheOther", test: testHeldErrorNamesTheOther},
		{name: "SameNameStillRivals", needs: needs{Contends}, test: testSameNameStillRivals},
		{name: "RaceOneWins", needs: needs{Contends}, test: testRaceOneWins},
		{name: "TokensIncreaseOverReleases", test: testTokensIncreaseOverReleases},
		{name: "TokensIncreaseOverCrashes", needs: needs{Cuts}, test: testTokensIncreaseOverCrashes},
		{name: "AcquireWakesAfterRelease", test: testAcquireWakesAfterRelease},
		{name: "WaitersOneAtATime", needs: needs{Contends}, test: testWaitersOneAtATime},
		{name: "OneProcessTakesTurns", test: testOneProcessTakesTurns},
		{name: "CancelAtEveryPoint", needs: needs{Faults}, test: testCancelAtEveryPoint},
		{name: "LostAnswers", needs: needs{Faults}, test: testLostAnswers},
		{name: "UnknownIsReported", needs: needs{Faults}, test: testUnknownIsReported},
		{name: "ThrottledIsBackOff", needs: needs{Faults}, test: testThrottledIsBackOff},
		{name: "AcquireMany", needs: needs{AcquiresMany}, test: testAcquireMany},

		{name: "StaysHeld", test: testStaysHeld},
		{name: "CutOff", needs: needs{Cuts}, test: testCutOff},
		{name: "RecoversInTime", needs: needs{Cuts}, test: testRecoversInTime},
		{name: "Suspended", needs: needs{Cuts, Suspends}, test: testSuspended},
		{name: "SuspendedPastEnd", needs: needs{Suspends}, test: testSuspendedPastEnd},
		{name: "SlowAnswer", needs: needs{Faults, Suspends}, test: testSlowAnswer},
		{name: "TwoLostRenewals", needs: needs{Faults}, test: testTwoLostRenewals},
		{name: "SessionDropped", needs: needs{Drops}, test: testSessionDropped},
		{name: "Revoked", needs: needs{Revokes}, test: testRevoked},
		{name: "Stalled", test: testStalled},
		{name: "RunStartsAnew", needs: needs{Suspends}, test: testRunStartsAnew},

		{name: "WithLockRunsOnce", needs: needs{Cuts}, test: testWithLockRunsOnce},
		{name: "TryWithLock", test: testTryWithLock},
		{name: "NestedLockFails", test: testNestedLockFails},
		{name: "WithLocksInAnyOrder", needs: needs{Contends}, test: testWithLocksInAnyOrder},
		{name: "WithLocksReleasesAll", needs: needs{Contends}, test: testWithLocksReleasesAll},
		{name: "BusyLockIsHeld", fair: true, test: testBusyLockIsHeld},
		{name: "OutageIsNotHeld", needs: needs{Cuts}, fair: true, test: testOutageIsNotHeld},

		{name: "ReleaseFrees", test: testReleaseFrees},
		{name: "ReleaseAfterWork", test: testReleaseAfterWork},
		{name: "LateRelease", needs: needs{Contends, Cuts}, test: testLateRelease},
		{name: "ReleaseLostAnswer", needs: needs{Faults}, test: testReleaseLostAnswer},
		{name: "ReleaseInBackground", test: testReleaseInBackground},
		{name: "CloseOrder", test: testCloseOrder},
		{name: "CloseIdempotent", test: testCloseIdempotent},
		{name: "CloseWhileAcquiring", needs: needs{Faults}, test: testCloseWhileAcquiring},
		{name: "CloseBounded", test: testCloseBounded},
		{name: "CloseCutOff", needs: needs{Cuts}, test: testCloseCutOff},
		{name: "SilentAfterClose", needs: needs{Faults}, test: testSilentAfterClose},
		{name: "CloseDuringRenewal", needs: needs{Faults}, test: testCloseDuringRenewal},

		{name: "AnyProcessGetsFreeName", needs: needs{Contends}, test: testAnyProcessGetsFreeName},
		{name: "ReleaseHandsOver", needs: needs{Contends}, test: testReleaseHandsOver},
		{name: "NamesAreIndependent", needs: needs{Contends}, test: testNamesAreIndependent},

		{name: "ServedInOrderOfArrival", fair: true, test: testServedInOrderOfArrival},
		{name: "LongWaitKeepsPlace", fair: true, test: testLongWaitKeepsPlace},
		{name: "CancelledWaitersHoldNobodyUp", fair: true, test: testCancelledWaitersHoldNobodyUp},
		{name: "CancelDuringHandover", fair: true, test: testCancelDuringHandover},
		{name: "DeadWaiter", needs: needs{Cuts}, fair: true, test: testDeadWaiter},
		{name: "DeadWaitersInARow", needs: needs{Cuts}, fair: true, test: testDeadWaitersInARow},
		{name: "WaitersAreListed", fair: true, test: testWaitersAreListed},

		{name: "NobodyStarves", fair: true, test: testNobodyStarves},
		{name: "NobodyStarvesBesideManyGoroutines", fair: true, test: testNobodyStarvesBesideManyGoroutines},

		{name: "HolderVacancy", needs: needs{Cuts}, test: testHolderVacancy},
		{name: "Watch", needs: needs{Contends, Cuts}, test: testWatch},
		{name: "WatchSlowReader", test: testWatchSlowReader},
		{name: "WatchThroughTrouble", needs: needs{Cuts}, test: testWatchThroughTrouble},
		{name: "Goroutines", alone: true, test: testGoroutines},
	}
}
