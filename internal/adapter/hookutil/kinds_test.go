package hookutil_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestEveryTroubleEventStartsWithItsKind(t *testing.T) {
	literal := regexp.MustCompile(`\bTroubleEvent\{\s*(\w+):`)
	events := 0
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(path)
		for _, match := range literal.FindAllStringSubmatch(string(source), -1) {
			events++
			if match[1] != "Kind" {
				t.Errorf("%s has an event that starts with %s", path, match[1])
			}
		}
		return err
	})
	testutil.Must(t, err)
	if events == 0 {
		t.Error("found no event")
	}
}
