//go:build mutants

package mutants

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var simulatedSeeds = flag.Int("simulate", 0, "count the mutants that this many seeds of the Kafka simulation catch")

// failedCheck matches the first line about a failure of the simulation.
var failedCheck = regexp.MustCompile(`FAILED .*|panic: .*|run_test.go.*`)

// TestSimulationCatchesMutants measures how much the simulation finds without the mutants' own tests.
func TestSimulationCatchesMutants(t *testing.T) {
	if *simulatedSeeds == 0 {
		t.Skip("left out: pass -simulate with a number of seeds")
	}
	for _, pkg := range []struct{ name, services string }{
		{"txn", "."},
		{"slotgroup", "handle|work|slots|shards"},
		{"lockqueue", "locks|leaders"},
	} {
		var total, found atomic.Int32
		t.Run(pkg.name, func(t *testing.T) {
			for _, m := range mutantsIn("kafka/internal/" + pkg.name) {
				t.Run(m.rule, func(t *testing.T) {
					t.Parallel()
					total.Add(1)
					if m.failsSimulation(t, pkg.services) {
						found.Add(1)
					}
				})
			}
		})
		testutil.Figure(t, "%s: %d of %d mutants", pkg.name, found.Load(), total.Load())
		if total.Load() > 0 && found.Load() == 0 {
			t.Errorf("the simulation catches no mutant of %s", pkg.name)
		}
	}
}

func mutantsIn(folder string) (mutants []mutant) {
	for _, g := range groups {
		for _, m := range g.mutants {
			if path.Dir(m.file) == folder {
				mutants = append(mutants, m)
			}
		}
	}
	return mutants
}

// failsSimulation runs the seeds whose services use the mutant's package, until one fails.
func (m mutant) failsSimulation(t *testing.T, services string) bool {
	m.tests = "TestRandomFaults"
	binary := m.build(t, simulation, buildFlag(simulation))
	for seed := 1; seed <= *simulatedSeeds; seed++ {
		cmd := exec.CommandContext(t.Context(), binary, "-test.run", m.tests+"/("+services+")", "-test.timeout=1m")
		cmd.Env = append(os.Environ(), fmt.Sprint("TENURE_SEED=", seed), "GOMAXPROCS=1", "GOGC=400")
		out, _ := cmd.CombinedOutput()
		if caught(string(out)) == nil {
			t.Logf("caught by seed %d: %s", seed, failedCheck.Find(out))
			return true
		}
	}
	t.Log("not caught")
	return false
}
