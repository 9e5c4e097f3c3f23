package mutants

import (
	"bytes"
	"flag"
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

// groups are all mutants, under the title that they have in the table.
var groups = []struct {
	name    string // as in .ci/run full mutants:NAME; that script reads the lines below
	title   string
	pkg     string // of the tests, where a mutant names none
	mutants []mutant
}{
	{"lease", "The algorithm", "ownership/lease", leaseMutants},
	{"tenure", "Tenures and time", "", tenureMutants},
	{"leaders", "Failing leaders and jobs, and WithLock", "", leaderMutants},
	{"cassandra", "The Cassandra adapter", "cassandra", append(cassandraMutants, copyMutants...)},
	{"fence", "The fence for Cassandra tables", "cassandra", append(fenceMutants, agedMutants...)},
	{"journal", "The journal", "cassandra", journalMutants},
	{"sites", "Cassandra across sites, thin links and slow nodes", "cassandra", sitesMutants},
	{"binder", "Statements and schema changes", "cassandra", binderMutants},
	{"kafka", "Ownership over a consumer group", "kafka", kafkaMutants},
	{"checkpoint", "Checkpoints on Kafka, and the outbox relay", "kafka", append(checkpointMutants, outboxPlanMutants...)},
	{"queue", "The queue mode on Kafka", "kafka", queueMutants},
	{"worker", "Transactions under a tenure, and the worker", "kafka", kafkaFenceMutants},
	{"sharing", "Transactions that a worker's partitions share", "kafka", sharingMutants},
	{"brokers", "Deposed brokers and slow links", "kafka", append(deposedMutants, flowMutants...)},
	{"slow", "Slow and silent brokers", "kafka", slowMutants},
	{"handler", "A worker's offsets, dead letters, requests and healing", engine, handlerMutants},
	{"state", "A worker's state and joins", engine, append(stateMutants, joinMutants...)},
	{"timers", "Timers and reads of a worker's state", engine, timerMutants},
	{"sink", "Kafka into Cassandra, exactly once", "sink", append(sinkMutants, disagreementMutants...)},
	{"starts", "Renamed sinks, and Workers whose offsets have expired", "sink", startMutants},
	{"records", "Copies of records, and the errors that reject none", "sink", recordMutants},
	{"client", "Open and its clients", "", clientMutants},
	{"hosted", "Cassandra clusters that others maintain", "cassandra", hostedMutants},
	{"operations", "Observers, revocation and the command", "", operationsMutants},
	{"sessionfile", "Session files", "", sessionFileMutants},
	{"shard", "Shard sets", "ownership/shard", shardMutants},
	{"supervise", "Failing work", "internal/supervise", superviseMutants},
	{"shardhttp", "HTTP requests for shards", "", shardHTTPMutants},
	{"sql", "The SQL fence", "integration/sqlfence", append(sqlMutants, sqlPlanMutants...)},
	{"jobs", "Scheduled jobs", "ownership/schedule", jobMutants},
	{"s3", "The fence for object stores", "integration/s3fence", s3Mutants},
	{"gocqlv2", "Services on driver v2", "cassandra/gocqlv2", driverV2Mutants},
}

// engine is the package that has the tests of a Worker.
const engine = "kafka/internal/worker"

const root = "../.."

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

var update = flag.Bool("update", false, "write README.md anew")

// README.md is the list of today.
func TestTable(t *testing.T) {
	var b bytes.Buffer
	b.WriteString("# Mutation tests\n\n" +
		"Each line is a variant of the library with one rule taken out, and the tests that must fail on it.\n" +
		"`.ci/run changed BASE` runs those whose code, definition or tests have changed.\n" +
		"`.ci/run full mutants` runs all, and `.ci/run full mutants:lease` runs one group.\n" +
		"A build error or a timeout does not count as caught.\n" +
		"This page is generated: `go test ./internal/mutants -run TestTable -update`.\n")
	for _, g := range groups {
		fmt.Fprintf(&b, "\n## %s (`%s`)\n\n| the variant | in | caught by |\n|---|---|---|\n", g.title, g.name)
		for _, m := range g.mutants {
			tests := strings.ReplaceAll(strings.ReplaceAll(m.tests, "$", ""), "|", "`, `")
			where := m.file
			if strings.HasSuffix(where, "_test.go") {
				where = "a store that does so"
			}
			fmt.Fprintf(&b, "| %s | %s | `%s` |\n", m.rule, where, tests)
		}
	}
	const page = "README.md"
	if *update {
		if err := os.WriteFile(page, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || !bytes.Equal(got, b.Bytes()) {
		t.Errorf("README.md is not the list of today (%v): go test ./internal/mutants -run TestTable -update", err)
	}
}
