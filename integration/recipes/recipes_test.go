package recipes

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

func TestRecipesOnCassandra(t *testing.T) {
	hosts := cluster.Cassandra{}.ForTest(t).Addresses()
	test := exec.CommandContext(t.Context(), "go", "test", "-C", "../../examples/recipes", "-count=1", "-v", ".")
	test.Env = append(os.Environ(), "TENURE_TEST_CASSANDRA="+strings.Join(hosts, ","))
	out, err := test.CombinedOutput()
	if err != nil || strings.Contains(string(out), "--- SKIP") {
		t.Errorf("a test failed or was skipped (%v):\n%s", err, out)
	}
}
