//go:build linux

package shard_test

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/shard"
)

const replicaVariable = "TENURE_TEST_SHARD_REPLICA"

// TestProgress runs the progress check with real processes. The cases mostly wait, so give it -parallel 16 or more.
func TestProgress(t *testing.T) {
	cluster.FullOnly(t)
	names := []string{"CrashLoop", "CleanStopBesideLoop", "JoinerFails", "MemberHangs", "MemberDeadlocks", "JoinerReleases", "LoneRelease", "FatalShard"}
	scenarios := shardtest.Mixes(t, 1, 1)
	for _, scenario := range shardtest.Scenarios() {
		if slices.Contains(names, scenario.Name) {
			scenarios = append(scenarios, scenario)
		}
	}
	// Both backends together overload two cores, and Kafka's requests then miss the time bounds.
	onEach(t, func(t *testing.T, s servers) {
		for _, scenario := range scenarios {
			t.Run(scenario.Name, func(t *testing.T) {
				if scenario.Name == "FatalShard" { // It takes five minutes. Every run has it in virtual time.
					testutil.Soak(t)
				}
				t.Parallel()
				scenario.Run(t, s.launcher(t))
			})
		}
	})
}

type replicaSpec struct {
	Servers servers
	Replica shardtest.Replica
}

// runReplica reads conditions from its input, and shuts down at the end of it.
func runReplica(text string) {
	var spec replicaSpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		log.Fatal(err)
	}
	r := spec.Replica
	spec.Servers.timing = r.Timing
	backend, err := spec.Servers.open(context.Background(), r.Owner, nil, new(counter))
	if err != nil {
		log.Fatal(err)
	}
	parent := child.NewTeller()
	program := shardtest.NewProgram(r.Condition, func(report shardtest.Report) { parent.Say(report) }, nil)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		input := json.NewDecoder(os.Stdin)
		for {
			var c shardtest.Condition
			if input.Decode(&c) != nil {
				return
			}
			program.Set(c)
		}
	}()
	// Join can give up on overloaded servers, and a supervisor would then restart the process.
	for ctx.Err() == nil {
		if err := shard.Run(ctx, backend, r.Config, program.Work); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}

// replica is a shardtest.Process that Kill ends with SIGKILL.
type replica struct {
	*child.Process
	t testing.TB
}

func (r replica) Stop() { r.Leave() }

func (r replica) Set(c shardtest.Condition) {
	line, err := json.Marshal(c)
	if err != nil {
		r.t.Error(err)
	}
	r.Tell(string(line))
}

func (s servers) launcher(t testing.TB) shardtest.Launch {
	return func(r shardtest.Replica, report func(shardtest.Report)) shardtest.Process {
		process := child.Start(t, r.Owner, replicaVariable, replicaSpec{s, r}, func(line []byte) {
			var decoded shardtest.Report
			if err := json.Unmarshal(line, &decoded); err != nil {
				t.Error(err)
				return
			}
			report(decoded)
		})
		return replica{process, t}
	}
}
