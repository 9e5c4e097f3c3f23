//go:build linux

package s3fence_test

import (
	"os/exec"
	"strings"
	"testing"
)

func TestExample(t *testing.T) {
	t.Parallel()
	// With -race it shares the compiled SDK with this test.
	cmd := exec.CommandContext(t.Context(), "go", "run", "-C", "../../examples/s3", ".", "-endpoint", sharedEndpoint(t))
	out, err := cmd.CombinedOutput()
	if want := `the records ["a" "b" "c"] in the objects ["base"]`; err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("got %v and:\n%s\nwant %s", err, out, want)
	}
}
