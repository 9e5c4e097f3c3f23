package orders

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTheGuideShowsPartsOfThisCode(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/service.md")
	testutil.Must(t, err)
	source, err := os.ReadFile("service.go")
	testutil.Must(t, err)
	parts := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(parts) == 0 {
		t.Error("service.md shows no code")
	}
	unindent := strings.NewReplacer("\t", "").Replace
	for _, part := range parts {
		if !strings.Contains(unindent(string(source)), unindent(part[1])) {
			t.Errorf("service.go does not have this code of service.md:\n%s", part[1])
		}
	}
}
