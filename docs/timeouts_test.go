package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTimeoutsNameExistingTests(t *testing.T) {
	for _, entry := range timeouts {
		if entry.effect == "" || len(entry.tests) > 0 && entry.slowest == "" {
			t.Errorf("%s: the entry lacks its effect, or the case that its tests run", entry.name)
		}
		for _, test := range entry.tests {
			source, err := os.ReadFile(filepath.Join("..", test.file))
			if err != nil || !strings.Contains(string(source), "\nfunc "+test.function+"(") {
				t.Errorf("%s: %s has no %s", entry.name, test.file, test.function)
			}
		}
	}
}
