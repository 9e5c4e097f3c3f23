package metrics

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The step "alerts" of .ci/run runs alerts_test.yaml with promtool.
func TestEveryAlertHasRuleTests(t *testing.T) {
	tests := readFile(t, "alerts_test.yaml")
	for _, match := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(readFile(t, "alerts.yaml"), -1) {
		name := match[1]
		if !strings.Contains(tests, "- alertname: "+name+"\n") {
			t.Errorf("%s has no test in which it fires", name)
		}
		if !strings.Contains(tests, "- {alertname: "+name+",") {
			t.Errorf("%s has no test in which it is silent", name)
		}
	}
}
