package supervise

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var update = flag.Bool("update", false, "rewrite the traces in testdata")

const traceSeparator = "----\n"

// The "want" lines of a script are its rules. Its trace shows a reader what happens, and a reviewer what a change does.
func TestScenarios(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(path)
			testutil.Must(t, err)
			script, stored, _ := strings.Cut(strings.ReplaceAll(string(text), "\r\n", "\n"), traceSeparator)
			o := simulate(t, script)
			t.Run("Limits", o.wantWithinLimits)
			t.Run("Trace", func(t *testing.T) {
				if *update {
					testutil.Must(t, os.WriteFile(path, []byte(script+traceSeparator+o.trace), 0o644))
				} else if o.trace != stored {
					t.Errorf("the trace has changed; check it, and then run the test with -update:\n%s", o.trace)
				}
			})
		})
	}
}
