package orders

import (
	"os"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTheGuideShowsThisCode(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/service.md")
	testutil.Must(t, err)
	source, err := os.ReadFile("service.go")
	testutil.Must(t, err)
	_, declarations, _ := strings.Cut(string(source), "\n)\n\n")
	if declarations == "" || !strings.Contains(string(page), declarations) {
		t.Error("service.md does not show the code of service.go")
	}
}
