//go:build linux

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	scrapeInterval = time.Second
	job            = "app"
)

// These times replace five and two minutes in the rules. promtool tests the real ones.
const (
	shortStall = 30 * time.Second
	shortFor   = 15 * time.Second
)

func shortRules(t *testing.T) []byte {
	rules, err := os.ReadFile("../../ownership/metrics/alerts.yaml")
	testutil.Must(t, err)
	times := strings.NewReplacer("> 300", fmt.Sprint("> ", shortStall.Seconds()), "for: 2m", fmt.Sprint("for: ", shortFor))
	return []byte(times.Replace(string(rules)))
}

type prometheus struct {
	address string
	started time.Time
}

// startPrometheus scrapes addresses by instance. It does so under two jobs, so a query that ignores $job counts twice.
func startPrometheus(t *testing.T, addresses map[string]string) prometheus {
	var targets []string
	for instance, address := range addresses {
		targets = append(targets,
			fmt.Sprintf("{targets: [%q], labels: {instance: %s}}", address, instance),
			fmt.Sprintf("{targets: [%q], labels: {instance: %s-again, job: another}}", address, instance))
	}
	config := fmt.Sprintf(`{global: {scrape_interval: %v, evaluation_interval: 1s}, rule_files: [alerts.yaml], scrape_configs: [{job_name: %s, static_configs: [%s]}]}`,
		scrapeInterval, job, strings.Join(targets, ", "))
	cmd := exec.Command("prometheus", "--config.file=config.yaml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:0")
	cmd.Dir = t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(cmd.Dir, "config.yaml"), []byte(config), 0o600))
	testutil.Must(t, os.WriteFile(filepath.Join(cmd.Dir, "alerts.yaml"), shortRules(t), 0o600))
	var log child.Log
	cmd.Stderr = &log
	p := prometheus{started: time.Now()}
	child.Run(t, "Prometheus", cmd, nil)
	listening := regexp.MustCompile(`127\.0\.0\.1:[1-9]\d*`)
	testutil.Await(t, patience, func() error {
		text := log.String()
		if p.address = listening.FindString(text); p.address == "" {
			return fmt.Errorf("prometheus does not listen:\n%s", text)
		}
		return nil
	})
	return p
}

type series struct {
	Metric map[string]string
	Values [][2]json.Number // Times and values.
}

// query evaluates an expression now, and at that many earlier steps.
func (p prometheus) query(expression string, step time.Duration, earlier int) ([]series, error) {
	end := time.Now().Truncate(time.Millisecond)
	start := end.Add(-time.Duration(earlier) * step)
	response, err := http.PostForm("http://"+p.address+"/api/v1/query_range", url.Values{
		"query": {expression},
		"start": {start.Format(time.RFC3339Nano)},
		"end":   {end.Format(time.RFC3339Nano)},
		"step":  {fmt.Sprint(step.Seconds())},
	})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var body struct {
		Error string
		Data  struct{ Result []series }
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil {
		return nil, err
	}
	if body.Error != "" {
		return nil, fmt.Errorf("%s: %s", expression, body.Error)
	}
	return body.Data.Result, nil
}
