package docs_test

import (
	"slices"
	"strings"
	"testing"
)

const index = "../docs/README.md"

func TestIndexLinksEveryPage(t *testing.T) {
	texts := pages(t)
	for name := range texts {
		page, inManual := strings.CutPrefix(name, "../docs/")
		if inManual && name != index && !strings.Contains(texts[index], "]("+page) {
			t.Errorf("the index has no link to %s", page)
		}
	}
}

// The logs, dashboards and commands of released versions link to these sections. Never remove one from the list.
func TestReleasedLinksWork(t *testing.T) {
	present := anchors(pages(t)["../docs/repairs.md"])
	for _, anchor := range []string{
		"blocked-sink", "blocked-worker-partition", "late-timers", "log-messages", "overdue-job", "quarantined-shard",
		"runbook", "shards-that-do-not-run", "stalled-partition", "troubleshoot-a-fence",
	} {
		if !slices.Contains(present, anchor) {
			t.Errorf("docs/repairs.md has no section #%s", anchor)
		}
	}
}

// The suite integration/quickstart runs the guide's program on a server.
func TestReadmeShowsTheLeaderOfTheGuide(t *testing.T) {
	texts := pages(t)
	for _, m := range codeBlock.FindAllStringSubmatch(texts["../README.md"], -1) {
		if strings.HasPrefix(m[2], "func lead(") && strings.Contains(texts["../docs/guides/first-leader.md"], m[2]) {
			return
		}
	}
	t.Error("the README and guides/first-leader.md do not have the same function lead")
}
