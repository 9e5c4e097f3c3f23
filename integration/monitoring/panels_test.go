//go:build linux

package monitoring

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The titles of the panels. TestDashboardThroughAFailover must see a value above 0 from each query of each one.
const (
	ownersPanel      = "Who owns what"
	tenuresPanel     = "Tenures by process"
	processesPanel   = "Processes"
	changesPanel     = "Changes of owner"
	marginPanel      = "Lease margin"
	renewalsPanel    = "Renewal latency"
	lockCallsPanel   = "Calls for locks"
	lockTimesPanel   = "Lock times"
	writesPanel      = "Refused and unknown writes"
	unknownPanel     = "Unknown outcomes"
	troublePanel     = "Trouble by kind"
	lagPanel         = "Lag"
	stalledPanel     = "Stalled partitions"
	timersPanel      = "Timer delay"
	deadLettersPanel = "Dead letters"
	restorePanel     = "Offsets left to restore"
	restoreTimePanel = "Restore time"
	shardsPanel      = "Shards that do not run"
	jobsPanel        = "Overdue jobs"
	quarantinesPanel = "Quarantines"
)

type panel struct {
	Type, Title, Description string
	Datasource               struct{ UID string }
	Targets                  []target
	Panels                   []panel // Of a collapsed row.
}

type target struct {
	Expr, LegendFormat, Interval string
	Datasource                   struct{ UID string }
}

func readPanels(t *testing.T) map[string]panel {
	text, err := os.ReadFile("../../ownership/metrics/dashboard.json")
	testutil.Must(t, err)
	var dashboard panel
	testutil.Must(t, json.Unmarshal(text, &dashboard))
	panels := map[string]panel{}
	for _, outer := range dashboard.Panels {
		for _, p := range append(outer.Panels, outer) {
			if _, taken := panels[p.Title]; taken {
				t.Fatalf("two panels have the title %q", p.Title)
			}
			if p.Type != "row" {
				panels[p.Title] = p
			}
		}
	}
	return panels
}

func TestPanelsExplainThemselvesAndUseTheVariables(t *testing.T) {
	const variable = "${datasource}" // Provisioning does not fill in the ${DS_PROMETHEUS} of an exported dashboard.
	selector := regexp.MustCompile(`\b(?:tenure_\w+|up)\b(\{job="\$job")?`)
	for title, p := range readPanels(t) {
		if !strings.Contains(p.Description, "Normal:") || !strings.Contains(p.Description, "Otherwise:") {
			t.Errorf("%s does not say what is normal and what to do", title)
		}
		for _, q := range p.Targets {
			if p.Datasource.UID != variable || q.Datasource.UID != variable {
				t.Errorf("%s does not use %s", title, variable)
			}
			if slices.ContainsFunc(selector.FindAllStringSubmatch(q.Expr, -1), func(match []string) bool { return match[1] == "" }) {
				t.Errorf("%s has a selector without $job", title)
			}
			// Grafana assumes a scrape every 15 s, but the default of Prometheus is a minute.
			if strings.Contains(q.Expr, "$__rate_interval") && q.Interval != "1m" {
				t.Errorf("%s has a rate without a minimum step of 1m", title)
			}
		}
	}
}

// A span has the lowest and the highest correct value.
type span [2]float64

func exactly(value float64) span { return span{value, value} }

// shown has all series of a panel, by legend. A series may be missing only if its span is optional.
type shown map[string]span

// optional is below any value, and stands for a missing series.
const optional = -1

func (want shown) check(got map[string]float64) error {
	got = maps.Clone(got)
	for legend := range want {
		if _, ok := got[legend]; !ok {
			got[legend] = optional
		}
	}
	for legend, value := range got {
		if s, ok := want[legend]; !ok || value < s[0] || value > s[1] {
			return fmt.Errorf("got %v, want %v", got, want)
		}
	}
	return nil
}

// A viewer sends the panels' queries as Grafana does.
type viewer struct {
	t *testing.T
	prometheus
	panels map[string]panel
	proven map[target]bool // The queries that have returned an expected value above 0.
}

// A view says how a panel is read.
type view struct {
	step  time.Duration // Grafana's $__interval.
	total bool          // Sum all points since the start, as the legend of bars does. Otherwise take the latest.
}

var latest = view{step: scrapeInterval / 2}

// read returns a panel's values and their queries, by legend.
func (v *viewer) read(title string, how view) (map[string]float64, map[string]target, error) {
	variables := strings.NewReplacer("$job", job, "$__interval", fmt.Sprint(how.step.Milliseconds(), "ms"), "$__rate_interval", "4m")
	earlier := 0
	if how.total {
		earlier = int(time.Since(v.started)/how.step) + 1
	}
	values, sources := map[string]float64{}, map[string]target{}
	for _, q := range v.panels[title].Targets {
		result, err := v.query(variables.Replace(q.Expr), how.step, earlier)
		if err != nil {
			return nil, nil, err
		}
		for _, s := range result {
			legend := v.legend(q, s)
			sources[legend] = q
			for _, point := range s.Values {
				value, _ := point[1].Float64() // The decoder has checked it.
				values[legend] += value
			}
		}
	}
	return values, sources, nil
}

// legend requires that the legend has every label. Another one, such as otel_scope_name, would split series and add columns.
func (v *viewer) legend(q target, s series) string {
	legend := q.LegendFormat
	for label, value := range s.Metric {
		if !strings.Contains(legend, "{{"+label+"}}") {
			v.t.Fatalf("%s returns the label %s, which its legend lacks", q.Expr, label)
		}
		legend = strings.ReplaceAll(legend, "{{"+label+"}}", value)
	}
	return legend
}

// await waits until a panel shows what want returns after the query.
func (v *viewer) await(title string, how view, want func() shown) {
	v.t.Helper()
	testutil.Await(v.t, patience, func() error {
		values, sources, err := v.read(title, how)
		if err == nil {
			err = want().check(values)
		}
		if err != nil {
			time.Sleep(scrapeInterval / 4)
			return fmt.Errorf("%s: %w", title, err)
		}
		for legend, q := range sources {
			v.proven[q] = v.proven[q] || values[legend] > 0
		}
		return nil
	})
}

func (v *viewer) want(title string, want shown) {
	v.t.Helper()
	v.await(title, latest, func() shown { return want })
}

// wantTotals checks the sums of bars, with intervals below and above that of the scrapes.
func (v *viewer) wantTotals(title string, want func() shown) {
	v.t.Helper()
	for _, step := range []time.Duration{scrapeInterval / 2, 7 * scrapeInterval, time.Hour} {
		v.await(title, view{step: step, total: true}, want)
	}
}

func (v *viewer) wantEveryQueryProven() {
	for title, p := range v.panels {
		for _, q := range p.Targets {
			if !v.proven[q] {
				v.t.Errorf("%s: no expectation has seen a value above 0 from %s", title, q.Expr)
			}
		}
	}
}
