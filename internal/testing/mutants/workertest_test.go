package mutants

const offlinePartition = "kafka/internal/worker/offline_partition.go"

var workertestMutants = []mutant{
	{"a blocked partition is retried", offlinePartition, []string{"bad || partition.IsBlocked(err)", "bad && false"}, "TestWorkThatCannotContinue", ""},
	{"an outage ends the test", offlinePartition, []string{"bad || partition.IsBlocked(err)", "bad || true"}, "TestOutageThatEnds", ""},
	{"Send returns while records wait for room", offlinePartition, []string{"requests = nil", ""}, "TestTimersMakeRoom", ""},
	{"invalid output is committed", offlinePartition, []string{"Check(output, changes)", "Check(nil, changes)"}, "TestFailedCalls", ""},
	{"a late failure is not reported", "kafka/workertest/workertest.go", []string{"!d.failed", "false"}, "TestFailureAfterTheLastCall", ""},
}
