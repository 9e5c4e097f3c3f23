package mutants

// sitesMutants make Cassandra's adapter trust a stale read, contend for Paxos without end, or never finish on a slow node or link.
var sitesMutants = []mutant{
	{"QuorumRead: a grant is read from one replica", "cassandra/internal/leasestore/grants.go", []string{"resources, s.client.Quorum)", "resources, cqlclient.One)"}, "TestQuestionsReadAtQuorum", ""},
	{"QuorumRead: a session is read from one replica", "cassandra/internal/leasestore/sessions.go", []string{"id, s.client.Quorum)", "id, cqlclient.One)"}, "TestQuestionsReadAtQuorum", ""},
	{"BlockingRepair: a query trusts a table without read repair", "cassandra/writer.go", []string{" && w.table.Load().RepairsReads()", ""}, "TestQueryReadsAtQuorumOnly", ""},
	{"BlockingRepair: Holder trusts a table without read repair", "cassandra/internal/leasestore/store.go", []string{"return !s.LacksReadRepair", "return true"}, "TestQuestionsNeedReadRepair", ""},
	{"a query does not settle an unknown write", "cassandra/writer.go", []string{" && w.flush(ctx) == nil", ""}, "TestQuerySettlesAnUnknownWriteFirst", ""},
	{"BlockingRepair: NewStore and the Observer trust a table without read repair", "cassandra/ownership.go", []string{"!tables[cqlname.SessionTable].RepairsReads() || ", ""}, "TestOtherReadersCheckReadRepair", ""},
	{"ConfirmExpiry: Holder trusts a plain read of an expiry", "ownership/lease/holder.go", []string{"o.readConfirmedSession(", "o.readSession("}, "TestUncommittedRenewalIsNoVacancy", "ownership/lease"},
	{"ConfirmExpiry: List trusts a plain read of an expiry", "cassandra/observer.go", []string{"err = read(o.rows.Session)", "err = nil"}, "TestObserver$", ""},
	{"any confirmation counts as an expiry", "ownership/lease/expiry.go", []string{"err == nil && row.hasExpired()", "err == nil"}, "TestOnlyAConfirmedExpiryIsReused", "ownership/lease"},
	{"an observer runs Paxos in another data centre", "cassandra/observer.go", []string{"o.rows = quorumStore{store}", "o.rows = store"}, "TestObserverReadsSeriallyOnly", ""},
	{"every store counts as monotonic", "ownership/lease/contention.go", []string{"return ok && quorum.HasMonotonicReads()", "return !ok || quorum.HasMonotonicReads()"}, "TestOtherStoresAnswerQuestions", "ownership/lease"},
	{"contenders do not pause", "ownership/lease/contention.go", []string{"c.Max = o.timing.TTL", "c.Max = 0"}, "TestSimultaneousCandidatesElectALeader", "ownership/lease"},
	{"certificates are repeated without a pause", "ownership/lease/takeover.go", []string{"retries.Failed(began)", "_ = began"}, "TestSimultaneousCandidatesTakeOver", "ownership/lease"},
	{"the replicas of a job do not pause", "internal/scheduling/jobs/client.go", []string{"Max: saveTimeout / 2", "Max: 0"}, "TestReplicasCreateARecordTogether", "internal/scheduling/jobs"},
	{"all large requests run at once", "cassandra/internal/cqlclient/pacer.go", []string{"if bytes >= minPacedBytes {", "if false {"}, "ShareAThinLink", ""},
	{"a retry has the same timeout", "cassandra/internal/cqlclient/pacer.go", []string{"p.recordTimeout(request)", ""}, "TestTimeoutGrowsForTheNextRequest", clientTests},
	{"quick requests keep a slow one from finishing", "cassandra/internal/cqlclient/pacer.go", []string{"ctx.Value(patientKey{}) != nil", "false"}, "TestSlowWriteFinishesBesideQuickOnes", ""},
	{"the last attempt at a definition has a short timeout", "cassandra/internal/binder/binder.go", []string{"attempt := func(ctx context.Context) error {", "attempt := func(context.Context) error {"}, "TestStartOutlastsASlowReadOfTypes", ""},
	{"an upload counts as silence", "cassandra/internal/cqlclient/watched_conn.go", []string{"c.record(eventLargeWrite)", "c.record(eventWrite)"}, "TestLongUploadKeepsItsConnection", ""},
}
