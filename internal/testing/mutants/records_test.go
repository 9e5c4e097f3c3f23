package mutants

const inputAge = "kafka/internal/worker/input_age.go"

// recordMutants are of the copies that callbacks get, and of the rules that keep good records from being rejected.
var recordMutants = []mutant{
	{"a Cassandra sink's Apply gets the original records", "sink/apply.go", []string{"range recordcopy.All(records)", "range records", "// backlog holds", "var _ = recordcopy.Of\n\n// backlog holds"}, "TestCallbacksMayChangeTheirRecords", ""},
	{"a Cassandra sink's Reject gets the original record", "sink/reject.go", []string{"Reject(recordcopy.Of(r),", "Reject(r,"}, "TestCallbacksMayChangeTheirRecords", ""},
	{"a Cassandra sink's Reject shares its record with the hooks", "sink/reject.go", []string{"Reject(recordcopy.Of(r),", "Reject(cause.Record,"}, "TestCallbacksMayChangeTheirRecords", ""},
	{"the keyed layout's Key gets the original record", "sink/keyed_takeover.go", []string{"Key(copies[i])", "Key(r)", "copies := ", "_ = "}, "TestCallbacksMayChangeTheirRecords", ""},
	{"a stateful journal's Key gets the original record", "sink/state_by_key.go", []string{"range recordcopy.All(records)", "range records"}, "TestCallbacksMayChangeTheirRecords", ""},
	{"a journal's Key shares its record with Apply", "sink/state_by_key.go", []string{"c.key(recordcopy.Of(r))", "c.key(r)"}, "TestCallbacksMayChangeTheirRecords", ""},
	{"Load gets the original key", "sink/state.go", []string{"state.Key = slices.Clone(", "_ = slices.Clone("}, "TestLoadMayChangeItsKey", ""},
	{"a SQL sink's Apply gets the original records", "sqlfence/sqlsink/store.go", []string{"recordcopy.All(records)", "append([]*kgo.Record(nil), records...)"}, "TestSinkCallbacksMayChangeTheirRecords/sqlite", "integration/sqlfence"},
	{"a SQL sink's Reject shares its record with the hooks", "sqlfence/sqlsink/store.go", []string{"tx, recordcopy.Of(r),", "tx, cause.Record,"}, "TestSinkCallbacksMayChangeTheirRecords/sqlite", "integration/sqlfence"},
	{"a fetch hook moves a record's offset", "kafka/internal/fetch/hooks.go", []string{"r.Offset, r.LeaderEpoch = offset, epoch", "_, _ = offset, epoch"}, "TestFetchHookCannotMoveThePosition", "sink"},
	{"a sink's copies belong to the user's pool", "kafka/worker_config.go", []string{"CannotRecycle:    c.Work == nil", "CannotRecycle:    c.Handle != nil"}, "TestApplyMayRecycleItsRecord", "sink"},
	{"an added header overwrites that of the next copy", "internal/records/recordcopy/recordcopy.go", []string{"spare[:n:n]", "spare[:n]"}, "TestChangeOfACopy", "internal/records/recordcopy"},
	{"a sink has no default limit of rejections", "internal/sinks/sinkrun/sink.go", []string{"blame.DefaultLimit", "1<<30"}, "TestDefaultRejectionLimitIsTen", "sink"},
	{"a schema registry's outage rejects records", "internal/records/blame/registry.go", []string{" || !slices.Contains(registryInputStatuses, httpStatus(err))", " || slices.Contains(registryInputStatuses, 0)"}, "TestSchemaRegistry", "integration/blame"},
	{"a proxy before a schema registry rejects records", "internal/records/blame/registry.go", []string{"code == 0 || ", ""}, "TestSchemaRegistry", "integration/blame"},
	{"an unknown schema counts as an outage", "internal/records/blame/registry.go", []string{"http.StatusNotFound, ", ""}, "TestSchemaRegistry", "integration/blame"},
	{"the timestamp 0 blocks a partition", inputAge, []string{" || time.Since(t) > maxInputAge", ""}, "TestTimestampThatWasRefusedFromTheStart/first", "integration/kafka"},
	{"an old timestamp blocks an idle partition", inputAge, []string{"found && end.offset", "false && found && end.offset"}, "TestTimestampThatWasRefusedFromTheStart/idle", "integration/kafka"},
	{"an old timestamp blocks after a later one", inputAge, []string{"return found && ", "return false && found && "}, "TestTimestampThatWasRefusedFromTheStart/later", "integration/kafka"},
	{"a later record makes an expired timestamp a dead letter", inputAge, []string{"offset < r.Offset", "offset != r.Offset"}, "TestBacklogWithExpiredTimestamps/in_order", "integration/kafka"},
	{"a fast clock makes an expired timestamp a dead letter", inputAge, []string{"t.Add(maxClockLead)", "t"}, "TestBacklogWithExpiredTimestamps/fast", "integration/kafka"},
	{"a future record makes an expired timestamp a dead letter", inputAge, []string{"!timestamp.After(time.Now())", "!timestamp.IsZero()"}, "TestBacklogWithExpiredTimestamps/future", "integration/kafka"},
}
