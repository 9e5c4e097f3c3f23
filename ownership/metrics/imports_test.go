package metrics

import (
	"os/exec"
	"regexp"
	"testing"
)

func TestImportsOnlyTheAPI(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps").Output()
	if heavy := regexp.MustCompile(`otel/sdk|prometheus|gocql|franz-go`).Find(out); err != nil || heavy != nil {
		t.Errorf("imports %s, %v", heavy, err)
	}
}
