package overview

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/jobstatus"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestManyProblemsFitOneScreenAndHideNoOtherState(t *testing.T) {
	r := New(Commands{})
	s := scope{Report: r}
	for i := range 2000 {
		name := fmt.Sprint(i)
		s.add(Row{Kind: kindJob, Name: name, Health: Problem, State: "overdue", Reason: name})
		s.add(Row{Kind: kindPartition, Name: name, Health: Problem, State: "blocked", Reason: name, parent: fmt.Sprint(i % 50)})
	}
	s.add(Row{Kind: kindGroup, Name: "rare", Health: Unknown, State: "unknown"})
	for json, lines := range map[bool]int{false: 11, true: 4001} {
		var out strings.Builder
		testutil.Must(t, r.Print(&console.Console{Stdout: &out, JSON: json}))
		if text := out.String(); strings.Count(text, "\n") != lines || !strings.Contains(text, "rare") {
			t.Errorf("want %d lines:\n%.2000s", lines, text)
		}
	}
}

func TestShellReadsAQuotedWordUnchanged(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("left out: bash is missing")
	}
	for _, word := range []string{"", "--kafka=a:1,b", "it's $HOME; *", "~", `a\b`, "é\x1b1'\n\\\u202e", "\xff"} {
		printed := console.Escape(quote(word))
		out, err := exec.CommandContext(t.Context(), "bash", "-c", "printf '[%s]' "+printed).Output()
		if err != nil || string(out) != "["+word+"]" {
			t.Errorf("%s is read as %q, want %q: %v", printed, out, word, err)
		}
	}
}

func TestDifferentCausesAreNeverMerged(t *testing.T) {
	r := New(Commands{Env: &backend.Env{Cassandra: new(endpoint.Endpoint), Kafka: new(endpoint.Endpoint)}})
	for i := range 50 {
		g := groupReader{scope: scope{Report: r, group: fmt.Sprint("app", i)}}
		for _, reason := range []string{"the topic does not exist", fmt.Sprintf("the record at offset %d cannot be written", i)} {
			g.add(g.partitionRow(sinkadmin.Summary{PartitionRow: sinkadmin.PartitionRow{Partition: "orders/0", State: "blocked", Reason: reason}}))
		}
		g.addJobs([]jobstatus.Row{
			{Job: "hung", Result: jobs.Running, Overdue: int64(100 + i)},
			{Job: "down", Result: jobs.Completed, Overdue: int64(100 + i)},
			{Job: "import", Result: jobs.Failed, Error: "status 404"},
			{Job: "export", Result: jobs.Failed, Error: "status 500"},
		})
		g.addUnknown(kindGroup, g.group, fmt.Errorf("grant Describe on %s", g.group))
	}
	if findings := r.Findings(); len(findings) != 7 {
		t.Errorf("want 7 findings: %q", findings)
	}
}
