// Package safety tests the promises and assumptions of docs/safety.md on real servers.
//
// # Running the tests
//
// Each test starts its own servers, which needs Linux, Java 17, Maven and about 5 GB of memory. Partitions also need root and
// nftables, and clock skew needs libfaketime. Leave TENURE_TEST_CASSANDRA and TENURE_TEST_KAFKA unset, because tests cannot
// fault existing servers. With CI set, a missing tool is a failure and not a skip.
//
//	cd integration
//	CI=true TENURE_SIZE=full go test -v -timeout 2h PACKAGE -run TEST
//
// A test takes a few minutes, and prints its results on lines with FIGURE. A test that breaks an assumption on purpose passes
// if it observes the consequence that docs/safety.md describes.
//
// # The tests of each promise
//
// ./manual has one short test of each promise, which every CI run includes. The following tests go further.
//
// Late writes are refused:
//   - ./safety TestLinearizable and TestDataCenterLinkCut, which keep the assumptions.
//   - ./s3fence TestFrozenOwner, which also needs SeaweedFS.
//
// Tokens strictly increase:
//   - ./safety TestRestoredBackup, TestRemovedTables, TestKillRightAfterClaims, TestLinearizableAcrossMajorityKills and
//     TestOneClockIsAhead. TestUnsyncedCommitLog simulates a power failure by rolling the logs back.
//   - ./upgrade TestUpgrade, through a rolling deployment and its rollback.
//
// Accepted writes are kept:
//   - ./cassandra TestRaisedReplicationGrantsNoLockTwice.
//   - ./kafka TestLostTail and TestSkippedMarkers.
//
// At most one tenure of a resource is Held:
//   - ./cassandra TestClocksThatDisagree.
//   - ./locks TestLostTail and TestRecreatedTopic, whose processes are already running and so do not overlap.
//   - ./kafka TestKIP848, with upgraded members.
//   - ./cli TestSessionFile and TestSessionsWithoutProofAreNotEnded, which keep the assumption about session files.
//
// Owners outlast maintenance:
//   - ./maintenance, which uses Paxos v2.
//
// A Worker's output appears once:
//   - ./kafka TestFrozenTransaction and TestLateRequestsOnOldestKafka.
//   - ./upgrade TestFreezeInSharedTransaction and TestSharedTransactionsUnderFaults, which
//     TestSharedTransactionsOnOldestKafka repeats on Kafka 2.8.
//
// A scheduled tick takes effect once, or is reported:
//   - ./schedule TestEveryTickOnce, which keeps the assumption.
//
// The tests of two data centres use one node in one and two nodes in the other. TestDataCenterLost follows the steps of
// docs/operations/recovery.md, with reads at ALL as the repair.
//
// # The linearizability check
//
// TestLinearizable runs a shard set of three processes on each backend. They read and write Cassandra registers through Fence
// and Journal, and keep writing after they lose a shard. The test freezes, kills and partitions servers. It also freezes,
// kills and restarts workers, and drops responses to applied requests. Two workers have a session file, which a sidecar
// tries throughout, and the third has none.
//
// Other processes contend for one lock on each backend under the same faults. Their tenures must never overlap, their tokens
// must rise, and each healthy process must get turns.
//
// Porcupine checks each recorded history against the model in model_test.go. In that model, an unknown write may take effect
// at any later time, or never. Journal reads count only while the reader is the owner.
//
// The test also fails if a fault did not happen, if a check is undecided, or if a control run without the fence shows no
// violation. A failure prints the seed and a directory with the history and its visualization. The test has these flags:
//
//	-duration 1h  repeats the faults, and adds rolling restarts of the servers
//	-idle 0       removes the pause between operations
//	-seed N       repeats the order and targets of an earlier run's faults, but not its timing
//
// # The result of one hour
//
// This command ran on a two-core 2 GHz Xeon, and injected 290 faults, 145 per backend:
//
//	go test -v -timeout 2h ./safety -run TestLinearizable -duration 1h -idle 3 -seed 14233786765838269789
//
// Porcupine accepted every fenced history, and rejected the unfenced control on both backends. The check also verified 9,734
// tenures of the contended lock on Cassandra, and 13,625 on Kafka.
//
//	Ownership  Writes through  Operations checked  Stale writes refused  Unknown writes
//	Cassandra  Fence           69,678              93                    22
//	Cassandra  Journal         39,244              93                    20
//	Kafka      Fence           69,511              93                    24
//	Kafka      Journal         39,054              93                    20
package safety
