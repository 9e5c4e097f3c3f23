//go:build linux

package safety_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/tenure-go/tenure/ownership/fence"
)

// checkLinearizable returns an error if a history is illegal or the check is undecided. It then leaves the history and its
// visualization in a new directory under parent.
func checkLinearizable(parent, name string, h []porcupine.Operation) error {
	result := porcupine.CheckOperationsTimeout(model, h, patience)
	if result == porcupine.Ok {
		return nil
	}
	_, info := porcupine.CheckOperationsVerbose(model, h, patience) // slower, because it records partial linearizations
	dir, err := os.MkdirTemp(parent, fmt.Sprintf("tenure-%s-seed-%d-", name, *seed))
	if err == nil {
		text, _ := json.Marshal(h) // strings and numbers always encode
		err = errors.Join(
			os.WriteFile(filepath.Join(dir, "history.json"), text, 0o644),
			porcupine.VisualizePath(model, info, filepath.Join(dir, "history.html")))
	}
	return errors.Join(fmt.Errorf("%s: porcupine reports %s with -seed %d; see %s", name, result, *seed, dir), err)
}

func TestFailureLeavesSeedAndVisualization(t *testing.T) {
	parent := t.TempDir()
	err := checkLinearizable(parent, "register", history([]operation{
		{Action: takeOver, Token: 2, Verdict: fence.Accepted, Call: 1, Return: 2},
		{Action: write, Token: 2, Value: 6, Verdict: fence.Unknown, Call: 3},
		{Action: write, Token: 1, Value: 7, Verdict: fence.Accepted, Call: 4, Return: 5},
	}))
	_, dir, ok := strings.Cut(fmt.Sprint(err), fmt.Sprintf("Illegal with -seed %d; see ", *seed))
	if !ok {
		t.Fatalf("an accepted stale write gave the error %v", err)
	}
	for name, want := range map[string]string{"history.html": "token 1: write 7: accepted", "history.json": `"Value":7`} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s: %v", name, want, err)
		}
	}
}
