//go:build linux

package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func get(address, path string) string {
	response, err := http.Get("http://" + address + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// address returns the first address with a real port that the process logs.
func (p *process) address() (address string) {
	testutil.Until(p.t, patience, "the process listens", func() bool {
		address = regexp.MustCompile(`127\.0\.0\.1:[1-9]\d*`).FindString(p.output())
		return address != ""
	})
	return address
}

// It needs prometheus in PATH (Debian: apt-get install prometheus).
func TestFrozenOwnerFiresTheAlert(t *testing.T) {
	cluster.FullOnly(t)
	node := cluster.Cassandra{Nodes: 1}.ForTest(t)
	node.StartedOnly(t, "uses the example's keyspace")
	args := []string{"-cassandra", node.Addresses()[0], "-replication=1", "-listen=127.0.0.1:0"}
	example := child.WorkTree.Build(t, "examples/metrics", ".")
	leader := start(t, example, args...)
	leader.await("leading")
	standby := start(t, example, args...)
	testutil.Until(t, patience, "both are ready", func() bool {
		return get(leader.address(), "/readyz")+get(standby.address(), "/readyz") == "ready\nready\n"
	})

	rules, err := filepath.Abs("../../ownership/metrics/alerts.yaml")
	testutil.Must(t, err)
	config := fmt.Sprintf(`{global: {scrape_interval: 1s, evaluation_interval: 1s}, rule_files: [%q],
scrape_configs: [{job_name: example, static_configs: [{targets: [%q, %q]}]}]}`, rules, leader.address(), standby.address())
	prometheus := start(t, "prometheus", "--config.file", file(t, config), "--storage.tsdb.path", t.TempDir(), "--web.listen-address=127.0.0.1:0").address()
	matches := func(query string) bool {
		return strings.Contains(get(prometheus, "/api/v1/query?query="+url.QueryEscape(query)), `"value"`)
	}
	testutil.Until(t, patience, "writes are scraped", func() bool { return matches(`increase(tenure_write_duration_seconds_count[1m]) > 0`) })
	const alert = `ALERTS{alertname="TenureStaleWrite", alertstate="firing"}`
	if matches(alert) {
		t.Fatal("the alert fires for a healthy owner")
	}
	testutil.Must(t, leader.Process.Signal(syscall.SIGSTOP))
	standby.await("leading")
	testutil.Must(t, leader.Process.Signal(syscall.SIGCONT))
	testutil.Until(t, patience, "the alert fires", func() bool { return matches(alert) && matches(`sum(tenure_held) == 1`) })
}
