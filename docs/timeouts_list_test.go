package docs_test

// A timeout is a time limit or detector that cancels work, closes a connection, moves a resource or rejects a record.
type timeout struct {
	name    string     // with the default values
	effect  string     // what happens when it expires
	slowest string     // the slowest healthy case that looks like the failure, and its result
	tests   []testName // of that case; a few fixed limits have none
}

// A testName locates a test. The file is relative to the root of the repository.
type testName struct{ file, function string }

// timeouts lists every timeout. A new one needs an entry, and also a place in timeouts.md if users can meet and change it.
// It must follow these rules:
//
//  1. Safety depends only on the lease's deadline, so that is the only timeout that must not grow on a slow server.
//  2. Silence allows a second try, but the first answer still counts.
//  3. An error is evidence of an outage. A wait for a pool, a proxy, a lock or a quota is not, so it is only logged.
//  4. A timeout that must cancel work grows when it expires, so that a later attempt finishes.
//  5. A timeout does not raise the load. A login is load too.
var timeouts = []timeout{
	// Sessions and locks
	{
		name:    "The safe deadline (14.25 s after a renewal was sent; 13.25 s on Cassandra)",
		effect:  "Cancels the work",
		slowest: "Every request takes 3 s on Kafka, or 6 s on Cassandra. The tenure stays Held. Slower servers, or a rebalance on such brokers, need a longer TTL.",
		tests:   []testName{{"kafka/slow_renewal_test.go", "TestTenureStaysHeldWhenTheBrokersSlowDown"}, {"ownership/lease/slow_store_test.go", "TestTenureStaysHeldWhenTheStoreSlowsDown"}},
	},
	{
		name:    "An unanswered renewal on Cassandra (2 s, up to 8 s)",
		effect:  "Repeats it on another node, and cancels nothing",
		slowest: "The answer comes after 3 s, or the nodes are 900 ms apart (550 ms with Paxos v1). The renewal counts.",
		tests:   []testName{{"integration/slow/renewal_test.go", "TestLeaderKeepsItsTenureWhileEveryRenewalIsSlow"}},
	},
	{
		name:    "An unanswered renewal on Kafka (2 s, up to 8 s)",
		effect:  "Repeats it on a second client, whose connection it closes after a timeout",
		slowest: "The first commit is answered after 7 s. It counts, from its heartbeat.",
		tests:   []testName{{"kafka/slow_renewal_test.go", "TestLateCommitCountsFromItsHeartbeat"}},
	},
	{
		name:    "Any other request about sessions, grants, hints or jobs on Cassandra (2 s, up to 8 s)",
		effect:  "Cancels the request, and repeats it or reads its outcome",
		slowest: "Every request takes 6 s. TryAcquire, Holder and a takeover finish. Over 8 s needs a longer RequestTimeout.",
		tests:   []testName{{"ownership/lease/slow_store_test.go", "TestFirstCallsFinishOnASlowStore"}},
	},
	{
		name:    "A claim, release or check of other sessions on Kafka (2 to 8 s, up to four times that)",
		effect:  "Stops waiting, and repeats it",
		slowest: "Every request takes 3 s. A crashed holder is replaced.",
		tests:   []testName{{"kafka/slow_renewal_test.go", "TestSlowBrokersReplaceACrashedHolder"}},
	},
	{
		name:    "A session of Kafka's queue mode cannot use the log (15 s), or cannot renew (45 s)",
		effect:  "Ends the session, and queues its calls again",
		slowest: "Every request takes 3 s. The session stays.",
		tests:   []testName{{"kafka/slow_renewal_test.go", "TestTenureStaysHeldWhenTheBrokersSlowDown"}},
	},
	{
		name:    "The first waiter on Cassandra has not claimed (1 s, or four polls)",
		effect:  "Lets the next waiter claim",
		slowest: "A slower waiter loses its turn, and gets a later one.",
		tests:   []testName{{"ownership/lease/queue_test.go", "TestSlowWaiterDoesNotStarve"}},
	},

	// Leaders and jobs
	{
		name:    "A leader's errors without a success (30 s, doubling)",
		effect:  "Cancels the function, and releases the resource",
		slowest: "One tenant is down for 100 s before the first write. The third tenure finishes. Waits never count.",
		tests:   []testName{{"ownership/run_failing_test.go", "TestLeaderGetsMoreTimeAfterEachCancellation"}},
	},
	{
		name:    "A job's errors without a success (30 s, doubling)",
		effect:  "Cancels the run",
		slowest: "Four tenants are down for 40 s each. A later attempt finishes. With 10 s each the first one does.",
		tests:   []testName{{"ownership/schedule/watch_test.go", "TestEveryFiniteRunFinishesInSomeAttempt"}},
	},
	{
		name:    "The SQL fence's probe (31 s to connect)",
		effect:  "Counts as an error of a leader or job, and closes an idle connection whose ping takes over 1 s",
		slowest: "A full pool, a full PgBouncer, or a login of 6 s. The first attempt finishes.",
		tests:   []testName{{"integration/sqlfence/slow_test.go", "TestSlowWorkFinishesInItsFirstAttempt"}},
	},
	{
		name:    "A timeout of a call to Cassandra, Kafka or an object store",
		effect:  "Counts as an error of a leader or job",
		slowest: "A write of 5 MB under a quota of 100 kB/s. The first attempt finishes.",
		tests:   []testName{{"integration/kafka/quota_job_test.go", "TestJobUnderQuotaFinishesInItsFirstAttempt"}},
	},
	{
		name:    "A cancelled leader or job that does not return (15 s)",
		effect:  "Ends the tenure as lost",
		slowest: "It returns after 14 s, and keeps its tenure until then. Slower work loses it.",
		tests:   []testName{{"ownership/run_failing_test.go", "TestFailingLeaderKeepsItsTenureUntilItsWorkReturns"}},
	},
	{
		name:    "A job's claim (TTL) and the write of its record (10 s, growing)",
		effect:  "Gives up this start, and tries again",
		slowest: "Each request takes 5 s. Every tick runs once.",
		tests:   []testName{{"ownership/schedule/watch_test.go", "TestJobRunsOnASlowStore"}},
	},

	// Shard sets
	{
		name:    "A shard's storage is silent (7 s; after a move that did not help 90 s, growing fourfold)",
		effect:  "Moves the shard if another member's calls succeed, and cancels its calls",
		slowest: "A call of 5 minutes. It finishes, after a move.",
		tests:   []testName{{"ownership/shard/slow_test.go", "TestSlowStorageCallOfOneShardFinishes"}},
	},
	{
		name:    "A shard's storage is silent during loads",
		effect:  "Moves the shard if another member's calls succeed, and cancels its calls",
		slowest: "Each load has a call of 40 s. Some loads are repeated, and all shards run and stay after 5 minutes. With calls of 5 minutes that takes up to about an hour.",
		tests:   []testName{{"ownership/shard/slow_test.go", "TestSlowStorageCallsOfAllLoadsFinish"}},
	},
	{
		name:    "Timing.Stall (off)",
		effect:  "Ends the tenure, or moves the shard",
		slowest: "A request just below Stall, or a stream. It stays. Slower work must call Progress.",
		tests:   []testName{{"ownership/shard/slow_test.go", "TestStallCoversRequests"}},
	},
	{
		name:    "Timing.Drain (15 s)",
		effect:  "Cancels requests and flushes of a shard that moves",
		slowest: "A flush of 14 s finishes. A slower one needs a longer Drain.",
		tests:   []testName{{"ownership/shard/slow_test.go", "TestFlushMayTakeAllOfDrain"}},
	},
	{
		name:    "A shard or partition fails (13 s)",
		effect:  "Moves it if another member succeeds",
		slowest: "A load of 40 s moves nothing.",
		tests:   []testName{{"sink/healing_test.go", "TestSlowLoadMovesNoPartition"}},
	},
	{
		name:    "A wait for another request's unknown write (Drain)",
		effect:  "Discards the shard's state, which is loaded again",
		slowest: "The write is settled within Drain, and the state stays.",
		tests:   []testName{{"ownership/shard/guard_test.go", "TestWritesWaitUntilAnUnknownWriteIsSettled"}},
	},
	{
		name:    "shardhttp's MaxWait (30 s)",
		effect:  "Answers 503",
		slowest: "A request that runs for longer finishes. Only its wait is limited.",
		tests:   []testName{{"ownership/shard/shardhttp/handler_test.go", "TestMaxWaitBoundsOnlyTheWait"}},
	},
	{
		name:    "shardhttp's dial and handshake (30 s each)",
		effect:  "Closes the connection",
		slowest: "A handshake of 6 s finishes.",
		tests:   []testName{{"ownership/shard/shardhttp/transport_test.go", "TestTransportWaitsForASlowHandshake"}},
	},
	{
		name:    "A former owner is silent (2 s)",
		effect:  "Cancels a forwarded request",
		slowest: "The response goes to a slow client during a move. It finishes.",
		tests:   []testName{{"ownership/shard/shardhttp/forward_test.go", "TestSlowClientOutlastsMove"}},
	},
	{
		name:    "Probation (15 s to 5 min)",
		effect:  "Keeps shards from a restarted process",
		slowest: "An outage hides a clean exit. The crash is forgotten.",
		tests:   []testName{{"internal/sharding/probation/probation_test.go", "TestCrashIsForgottenIfAnOutageEndsJustBeforeTheExit"}},
	},
	{
		name:    "Quarantine (three crashes)",
		effect:  "Stops a shard",
		slowest: "Crashes have another cause. No shard is quarantined.",
		tests:   []testName{{"internal/sharding/quarantine/quarantine_test.go", "TestCrashesAtAFixedAgeQuarantineNothing"}},
	},

	// Workers and sinks
	{
		name:    "A batch's time (1 s)",
		effect:  "Commits the records so far",
		slowest: "A slow Apply commits every second.",
		tests:   []testName{{"sink/slow_test.go", "TestSlowApplyCommitsEverySecond"}},
	},
	{
		name:    "An error without a mark",
		effect:  "Rejects the record",
		slowest: "A timeout or an outage in Apply is retried.",
		tests:   []testName{{"sink/blame_test.go", "TestOutagesInApplyAreNotRejected"}},
	},
	{
		name:    "MaxConsecutiveRejections (10)",
		effect:  "Blocks the partition",
		slowest: "A tenth of the records are bad. It continues.",
		tests:   []testName{{"internal/records/blame/limit_test.go", "TestTenthOfBadRecordsDoesNotBlock"}},
	},
	{
		name:    "A sink's commit of several records (6 s, or twice the previous commit)",
		effect:  "Splits the batch",
		slowest: "With requests of 3 s, the sink keeps up with its input.",
		tests:   []testName{{"internal/testing/recoverysweep/permanent_test.go", "TestServicesWorkUnderAPermanentDelay"}},
	},
	{
		name:    "A sink's database is silent (as for a shard)",
		effect:  "Moves the partition, and cancels its write",
		slowest: "Each write takes 5 minutes. The partition moves a few times and then stays, and all records are stored.",
		tests:   []testName{{"sink/slow_test.go", "TestSlowWritesStopMovingTheirPartition"}},
	},
	{
		name:    "A partition's step on the claims log (65 s)",
		effect:  "Starts the partition again, on the same member",
		slowest: "Each request takes 3 s. An operator's seek is applied.",
		tests:   []testName{{"sink/slow_test.go", "TestSeekFinishesOnSlowBrokers"}},
	},
	{
		name:    "A stopping sink's copy of its offset to the group (10 s)",
		effect:  "Cancels the commit",
		slowest: "Slower brokers leave the group's offset behind. The database has the position, and the next owner copies it.",
		tests:   []testName{{"sink/shutdown_test.go", "TestIdleSinkCorrectsGroupOffset"}},
	},

	// Kafka
	{
		name:    "A silent broker that the cluster does not list (2 s)",
		effect:  "Closes the connection, or ends the dial",
		slowest: "A listed broker needs 7 s for a dial, login or request: it is awaited.",
		tests:   []testName{{"kafka/internal/kclient/dialer_test.go", "TestSilentBrokerIsAwaitedWhileTheClusterListsIt"}},
	},
	{
		name:    "A silent connection (8 s, then 16 s or kgo.RequestTimeoutOverhead)",
		effect:  "Closes it, and fails its requests",
		slowest: "A response of 12 s: the second attempt gets it. One of over 16 s needs the option, as in franz-go.",
		tests:   []testName{{"kafka/internal/kclient/dialer_test.go", "TestTimeoutGrowsAndShrinks"}},
	},
	{
		name:    "A dial or login (8 s, then 16 s or kgo's timeouts)",
		effect:  "Ends it",
		slowest: "A dial or login of 9 s: the Worker starts and commits.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestWorkerStartsAndCommitsOnSlowBrokers"}},
	},
	{
		name:    "The pause after a failed login (up to 1 s)",
		effect:  "Fails the process's dials to that broker",
		slowest: "Ten Workers reconnect with logins of 500 ms: no tenure is lost. From 600 ms they can lose their tenures, and recover.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestGroupReconnectsToABrokerWithSlowLogins"}},
	},
	{
		name:    "A write to a socket (8 s for each 16 KiB)",
		effect:  "Closes the connection",
		slowest: "A large record on a very slow link: it arrives.",
		tests:   []testName{{"kafka/internal/worker/slow_link_test.go", "TestLargeRecordsCrossAVerySlowLink"}},
	},
	{
		name:    "A JoinGroup or SyncGroup without an answer (8 s, then 16 s)",
		effect:  "Sends it again on a new connection",
		slowest: "A long rebalance: the coordinator answers the copy.",
		tests:   []testName{{"kafka/internal/simulation/directed_test.go", "TestLostJoinOrSyncEndsNoTenure"}},
	},
	{
		name:    "A SASL mechanism's call (30 s)",
		effect:  "Cancels it",
		slowest: "A slow token issuer is awaited. One that always needs over 30 s never logs in.",
		tests:   []testName{{"kafka/login_outage_test.go", "TestSlowIssuerIsAwaited"}},
	},
	{
		name:    "A start without an answer (one TTL from the first failure; 3 s for refused logins)",
		effect:  "Fails the start",
		slowest: "Every request takes 3 s: the Worker starts.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestWorkerStartsAndCommitsOnSlowBrokers"}},
	},
	{
		name:    "A step of several requests, such as a check, an append to the claims log, a group's description or TryAcquire (26 s)",
		effect:  "Stops waiting, and keeps the connections",
		slowest: "Every request takes 3 s, or one kind takes 5 to 12 s: the step or its repetition finishes. A step that always needs over 26 s does not.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestWorkerStartsAndCommitsOnSlowBrokers"}},
	},
	{
		name:    "A transaction's writes (3/4 of the TTL; of four TTLs on slow brokers; of 5 min if it is large)",
		effect:  "Aborts and repeats it",
		slowest: "A Produce of 12 s, or every request 3 s: the repetition commits. A TransactionTimeout that the user has set does not grow.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestWorkerKeepsCommittingWhenEveryRequestTakesThreeSeconds"}},
	},
	{
		name:    "A broker that has not answered a write",
		effect:  "Lets one write at a time try it",
		slowest: "A Produce of 12 s: all partitions commit.",
		tests:   []testName{{"kafka/slow_connections_test.go", "TestWorkerStartsAndCommitsOnSlowBrokers"}},
	},
	{
		name:    "The wait for a busy transactional id (2 s)",
		effect:  "Moves the write to another id, or repeats it",
		slowest: "Every request takes 3 s: all services have output.",
		tests:   []testName{{"kafka/internal/simulation/slow_test.go", "TestServicesWorkUnderAPermanentDelay"}},
	},
	{
		name:    "A restore without progress after errors (10 s)",
		effect:  "Reports it, and continues at its position",
		slowest: "Every request takes 3 s: a Worker with state starts.",
		tests:   []testName{{"kafka/internal/simulation/slow_test.go", "TestServicesWorkUnderAPermanentDelay"}},
	},
	{
		name:   "The poll that verifies a start offset (1 min)",
		effect: "Stops waiting",
	},
	{
		name:   "The wait for a new topic (2 min)",
		effect: "Stops waiting",
	},
	{
		name:   "An attempt to record a new TopicPattern (26 s, or the TTL if that is longer)",
		effect: "Ends the attempt",
	},
	{
		name:   "The search for records in a sample of the lag (2 s)",
		effect: "Leaves the rest to the next sample",
	},
	{
		name:   "The note of a first checkpoint (8 s)",
		effect: "Leaves it to the next write",
	},
	{
		name:   "A write in flight when its tenure ends (2 s)",
		effect: "Makes the verdict Unknown",
	},

	// Cassandra
	{
		name:    "A Cassandra connection is silent (7 s) while a new one is answered",
		effect:  "Closes the connection",
		slowest: "A node with 50 s of requests in its queue keeps it. Behind a load balancer, a node that is silent for 8 s does not.",
		tests:   []testName{{"cassandra/slow_node_test.go", "TestBusyNodesKeepTheirConnections"}, {"integration/slow/busy_node_test.go", "TestBusyNodeKeepsItsConnections"}},
	},
	{
		name:    "A Cassandra connection is silent after a request of 32 KiB (the driver's Timeout, plus 2 s)",
		effect:  "Closes the connection",
		slowest: "An upload of 10 s finishes.",
		tests:   []testName{{"cassandra/slow_node_test.go", "TestLongUploadKeepsItsConnection"}},
	},
	{
		name:    "The driver gives up in the middle of a frame",
		effect:  "Closes the connection",
		slowest: "A slow response that the driver still reads arrives.",
		tests:   []testName{{"cassandra/partial_frame_test.go", "TestSlowResponseKeepsItsConnection"}},
	},
	{
		name:    "A request of a fence or journal (2 s, growing to the driver's Timeout)",
		effect:  "Cancels the request, and repeats it on another node",
		slowest: "A write of 9 s beside quick requests finishes.",
		tests:   []testName{{"cassandra/slow_start_test.go", "TestSlowWriteFinishesBesideQuickOnes"}},
	},
	{
		name:    "A request of over 32 KiB (twice its expected time)",
		effect:  "Cancels the request, and repeats it on another node",
		slowest: "Requests of 20 s on a thin link are sent once.",
		tests:   []testName{{"cassandra/thin_link_test.go", "TestWritesThatOutlastRequestTimeoutAreSentOnce"}},
	},
	{
		name:    "A read of a start, scan or observer (three attempts, the last up to the driver's Timeout)",
		effect:  "Fails the call",
		slowest: "Statements or logins of 10 s, and dials of 5 s. The start finishes.",
		tests:   []testName{{"cassandra/slow_start_test.go", "TestServiceWorksWhereThePlainDriverDoes"}},
	},
	{
		name:    "Overloaded answers (30 s for each request)",
		effect:  "Fails the start",
		slowest: "An overload of 300 ms at any request. The start finishes.",
		tests:   []testName{{"cassandra/slow_start_test.go", "TestStartOutlastsAnOverloadAtAnyRequest"}},
	},
	{
		name:    "DDL (the driver's Timeout, at most 30 s); schema agreement and the wait for a new table (30 s each)",
		effect:  "Fails the call, which can be repeated",
		slowest: "With statements of 10 s, the tables are created. Nodes that need over 30 s to agree fail the call.",
		tests:   []testName{{"cassandra/slow_start_test.go", "TestServiceWorksWhereThePlainDriverDoes"}},
	},
	{
		name:    "A coordinator times out (avoided for 10 s to 1 min)",
		effect:  "Moves its partitions to the next replica",
		slowest: "All nodes need 3 s. Writes finish.",
		tests:   []testName{{"cassandra/thin_link_test.go", "TestJournalWritesThroughSlowServers"}},
	},
	{
		name:    "A coordinator is twice as slow as its peers, plus 100 ms (1 s)",
		effect:  "Moves its partitions to the next replica, and warns after 3 s",
		slowest: "A pause of 0.7 s moves nothing.",
		tests:   []testName{{"cassandra/slow_node_test.go", "TestShortPauseKeepsTheCoordinator"}},
	},
	{
		name:    "A node refuses a new connection, and misses a probe (1 s; only ScyllaDB's fork)",
		effect:  "Lets the fork close its connections",
		slowest: "A node that answers within 1 s keeps them. A slower one does not, as with the plain fork.",
		tests:   []testName{{"cassandra/fork_test.go", "TestHostWithWorkingConnectionsIsNotConvicted"}},
	},
	{
		name:    "A node's own address is silent (1 s)",
		effect:  "Also dials the contact point",
		slowest: "Dials of 5 s. The start finishes.",
		tests:   []testName{{"cassandra/slow_start_test.go", "TestServiceWorksWhereThePlainDriverDoes"}},
	},
	{
		name:    "A journal's entry is being applied (1 min)",
		effect:  "Reads the journal again, and continues",
		slowest: "An entry that needs over a minute is applied.",
		tests:   []testName{{"cassandra/thin_link_test.go", "TestEntryThatOutlastsTheApplyWindowIsApplied"}},
	},
	{
		name:    "A page of the repair after a change of replication (12 s)",
		effect:  "Cancels the read; the next call continues",
		slowest: "A repair that outlasts a call finishes in later ones.",
		tests:   []testName{{"cassandra/replication_test.go", "TestRepairContinuesWhereAShortCallLeftIt"}},
	},
	{
		name:    "Ending an exited process's session (retries for 6 s)",
		effect:  "Leaves the session to expire",
		slowest: "With requests of 3 s, it is ended.",
		tests:   []testName{{"cassandra/session_file_test.go", "TestSessionIsEndedOnSlowServers"}},
	},
	{
		name:    "The driver closes its session (1 s)",
		effect:  "Close returns, and the driver continues",
		slowest: "A healthy session is closed before Close returns.",
		tests:   []testName{{"cassandra/close_test.go", "TestCloseWaitsForAHealthySession"}},
	},
	{
		name:    "Journal.Check samples a table (6 s)",
		effect:  "Lists the sample as unchecked",
		slowest: "With requests of 3 s, it may not finish.",
	},
	{
		name:    "The wait for agreement after an unknown column or a failed large write (2 s)",
		effect:  "Retries or fails the write without blaming its statement",
		slowest: "With requests of 3 s, the wait does not finish, so no record is blamed.",
	},

	// SQL databases and object stores
	{
		name:    "The SQL fence's own statements and logins (5 s, 1 s more after each timeout)",
		effect:  "Closes the connection, and retries",
		slowest: "A login of 6 s, or a wait of 60 s for the pool. It finishes.",
		tests:   []testName{{"integration/sqlfence/slow_test.go", "TestSlowWorkFinishesInItsFirstAttempt"}},
	},
	{
		name:    "A pause between two SQL statements (Config.Timeout, 5 s)",
		effect:  "The server ends the session",
		slowest: "A statement of 40 s is no pause, and finishes. A function that pauses for longer cannot finish, and needs a longer Timeout.",
		tests:   []testName{{"integration/sqlfence/leader_test.go", "TestLeaderWithASlowDatabaseStays"}},
	},
	{
		name:    "A sweep of expired SQL records (1 s, or twice the last sweep's duration up to Config.Timeout)",
		effect:  "Keeps the records for a later sweep",
		slowest: "A deletion of 3 s. The third sweep finishes.",
		tests:   []testName{{"integration/sqlfence/sweep_test.go", "TestSweepFinishesOnASlowDatabase"}},
	},
	{
		name:    "A takeover waits for the fence's row (1 s)",
		effect:  "Ends the former owner's session",
		slowest: "None: that owner has a lower token.",
		tests:   []testName{{"integration/sqlfence/write_test.go", "TestTakeoverEndsALongStatement"}},
	},
	{
		name:    "An object store's request (10 s, up to 40 s), and a transfer without progress (30 s, up to 2 min)",
		effect:  "Cancels the request, and retries",
		slowest: "The store needs longer than the first limit. A retry finishes. One that is slower than the last limit needs a longer Timeout.",
		tests:   []testName{{"integration/s3fence/slow_test.go", "TestRequestsToASlowStoreFinish"}},
	},

	// The command
	{
		name:    "The command's --timeout (15 s), and a quarter of it for each Kafka request (at least 4 s)",
		effect:  "Ends the command, or the start of tenure run",
		slowest: "A round trip of 5 s needs a longer --timeout, and then finishes.",
		tests:   []testName{{"cmd/tenure/status_test.go", "TestLongerTimeoutReachesASlowBroker"}},
	},
	{
		name:    "The command's wait for a page of lock names or journals (15 s, without --timeout)",
		effect:  "Ends that scan",
		slowest: "Twelve pages that take 18 s in all. It finishes.",
		tests:   []testName{{"cmd/tenure/history_cost_test.go", "TestScansOutlastTheDefaultTimeLimit"}},
	},
	{
		name:    "tenure run --max-runtime (off)",
		effect:  "Stops the program",
		slowest: "None: the user sets the limit.",
		tests:   []testName{{"cmd/tenure/run_descendants_linux_test.go", "TestMaxRuntimeStopsTheJobAndFailsItsTick"}},
	},
	{
		name:    "The command's connection to Cassandra (4 to 11 s, by --timeout)",
		effect:  "Tries the next node",
		slowest: "A login of 3 s succeeds. Requests of 3 s need --timeout 1m.",
		tests:   []testName{{"cmd/tenure/internal/endpoint/cassandra_login_test.go", "TestTimeLimitDecidesHowLongAConnectionMayTake"}},
	},
}
