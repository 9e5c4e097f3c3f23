package mutants

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// mutant is this module with one rule taken out of it. The tests that it names
// must fail on it: otherwise the rule is not tested.
type mutant struct {
	rule  string   // what the variant does wrong
	file  string   // from the root of the module
	edits []string // old, new, old, new, ...
	tests string   // as -run takes them
	pkg   string   // of the tests, from the root of the module; that of file if empty
}

// groups are all mutants.
var groups = []struct {
	name    string // as in .ci/run mutants:NAME; that script reads the lines below
	pkg     string // of the tests, where a mutant names none
	mutants []mutant
}{
	{"lease", "ownership/lease", leaseMutants},                           // The algorithm
	{"tenure", "", tenureMutants},                                        // Tenures and time
	{"leaders", "", leaderMutants},                                       // Failing leaders and jobs
	{"locks", "ownership", lockMutants},                                  // WithLock, TryWithLock and WithLocks
	{"cassandra", "cassandra", append(cassandraMutants, copyMutants...)}, // The Cassandra adapter
	{"fence", "cassandra", append(fenceMutants, agedMutants...)},         // The fence for Cassandra tables
	{"journal", "cassandra", journalMutants},                             // The journal
	{"tokens", "cassandra", tokenMutants},                                // Tokens after a loss of data, and two tenures with one token
	{"sites", "cassandra", sitesMutants},                                 // Cassandra across sites, thin links and slow nodes
	{"binder", "cassandra", binderMutants},                               // Statements and schema changes
	{"kafka", "kafka", kafkaMutants},                                     // Ownership over a consumer group
	{"checkpoint", "kafka", checkpointMutants},                           // Checkpoints on Kafka, and the outbox relay
	{"queue", "kafka", queueMutants},                                     // The queue mode on Kafka
	{"worker", "kafka", kafkaFenceMutants},                               // Transactions under a tenure, and the worker
	{"sharing", "kafka", sharingMutants},                                 // Transactions that a worker's partitions share
	{"brokers", "kafka", append(deposedMutants, flowMutants...)},         // Deposed brokers and slow links
	{"slow", "kafka", slowMutants},                                       // Slow and silent brokers
	{"handler", engine, handlerMutants},                                  // A worker's offsets, dead letters, requests and healing
	{"state", engine, append(stateMutants, joinMutants...)},              // A worker's state and joins
	{"workertest", "kafka/workertest", workertestMutants},                // The test driver for Handle
	{"timers", engine, timerMutants},                                     // Timers and reads of a worker's state
	{"sink", "sink", append(sinkMutants, disagreementMutants...)},        // Kafka into Cassandra, exactly once
	{"starts", "sink", startMutants},                                     // Renamed sinks, and Workers whose offsets have expired
	{"patterns", engine, patternMutants},                                 // Topics by pattern
	{"records", "sink", recordMutants},                                   // Copies of records, and the errors that reject none
	{"client", "", clientMutants},                                        // Open and its clients
	{"hosted", "cassandra", hostedMutants},                               // Cassandra clusters that others maintain
	{"operations", "", operationsMutants},                                // Observers, revocation and the command
	{"sessionfile", "", sessionFileMutants},                              // Session files
	{"shard", "ownership/shard", shardMutants},                           // Shard sets
	{"supervise", "internal/sharding/supervise", superviseMutants},       // Failing work
	{"shardhttp", "", shardHTTPMutants},                                  // HTTP requests for shards
	{"sql", "integration/sqlfence", sqlMutants},                          // The SQL fence
	{"jobs", "ownership/schedule", jobMutants},                           // Scheduled jobs
	{"s3", "integration/s3fence", s3Mutants},                             // The fence for object stores
	{"gocqlv2", "cassandra/gocqlv2", driverV2Mutants},                    // Services on driver v2
	{"promises", "integration/manual", promiseMutants},                   // One for each promise, caught by the core
}

// engine is the package that has the tests of a Worker.
const engine = "kafka/internal/worker"

const root = "../../.."

// mutated returns the mutant's file as it is, and as the mutant has it.
func (m mutant) mutated() (path, text string, err error) {
	if path, err = filepath.Abs(filepath.Join(root, m.file)); err != nil {
		return "", "", err
	}
	source, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	text = string(source)
	for i := 0; i < len(m.edits); i += 2 {
		if n := strings.Count(text, m.edits[i]); n != 1 {
			return "", "", fmt.Errorf("%q matches %d places in %s; change the edit so that it matches exactly one", m.edits[i], n, m.file)
		}
		text = strings.Replace(text, m.edits[i], m.edits[i+1], 1)
	}
	return path, text, nil
}

// Every edit matches exactly one place. The test compiles nothing.
func TestEditsFit(t *testing.T) {
	rules := map[string]bool{}
	for _, g := range groups {
		for _, m := range g.mutants {
			if _, _, err := m.mutated(); err != nil {
				t.Errorf("%s: %v", m.rule, err)
			}
			if rules[m.rule] {
				t.Errorf("%q is there twice", m.rule)
			}
			rules[m.rule] = true
		}
	}
}
