package promtext

import (
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/metrics"
	"github.com/tenure-go/tenure/ownership/shard"
)

func newHook(t *testing.T) (*metrics.Hook, *Provider) {
	provider := new(Provider)
	hook, err := metrics.New(provider)
	testutil.Must(t, err)
	return hook, provider
}

func TestSamplesHaveThePrometheusFormat(t *testing.T) {
	hook, provider := newHook(t)
	hook.OnTransition(ownership.Transition{To: ownership.Held})
	hook.OnRenewal(ownership.RenewalEvent{Outcome: ownership.Applied, Latency: 250 * time.Millisecond})
	hook.OnRenewal(ownership.RenewalEvent{Outcome: ownership.Applied, Latency: time.Minute})
	hook.OnBalance(shard.BalanceEvent{Set: "a\"\\\n", Unowned: 2})
	for range 2 { // A request changes no value.
		response := httptest.NewRecorder()
		provider.ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
		for _, line := range []string{
			"# TYPE tenure_held gauge",
			"tenure_held 1",
			"# TYPE tenure_troubles_total counter",
			`tenure_troubles_total{kind="outage"} 0`,
			`tenure_transitions_total{cause="none",state="held"} 1`,
			`tenure_verdicts_total{verdict="stale"} 0`,
			"# TYPE tenure_renewal_duration_seconds histogram",
			`tenure_renewal_duration_seconds_bucket{outcome="applied",le="0.1"} 0`,
			`tenure_renewal_duration_seconds_bucket{outcome="applied",le="0.25"} 1`,
			`tenure_renewal_duration_seconds_bucket{outcome="applied",le="30"} 1`,
			`tenure_renewal_duration_seconds_bucket{outcome="applied",le="+Inf"} 2`,
			`tenure_renewal_duration_seconds_sum{outcome="applied"} 60.25`,
			`tenure_renewal_duration_seconds_count{outcome="applied"} 2`,
			`tenure_shard_unowned{set="a\"\\\n"} 2`,
		} {
			if !strings.Contains(response.Body.String(), "\n"+line+"\n") {
				t.Fatalf("no line %s in:\n%s", line, response.Body)
			}
		}
	}
}

func TestMarginHasFractionsOfASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hook, provider := newHook(t)
		driver := ownership.NewDriver(ownership.DriverConfig{Resource: "leader", Hooks: ownership.Hooks{hook}})
		deadline := driver.Now().Add(1500 * time.Millisecond)
		driver.Confirm(deadline, deadline)
		response := httptest.NewRecorder()
		provider.ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
		if !strings.Contains(response.Body.String(), "\ntenure_lease_margin_seconds 1.5\n") {
			t.Errorf("no margin of 1.5 s in:\n%s", response.Body)
		}
	})
}

func TestEveryMetricOfTheAlertsAndTheDashboardHasItsName(t *testing.T) {
	_, provider := newHook(t)
	names := map[string]bool{}
	for _, f := range provider.families {
		names[f.name] = true
	}
	metricName := regexp.MustCompile(`[ (](tenure_\w+?)(_bucket|_sum|_count)?\b`)
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		text, err := os.ReadFile("../../../../ownership/metrics/" + file)
		testutil.Must(t, err)
		used := metricName.FindAllStringSubmatch(string(text), -1)
		if len(used) == 0 {
			t.Errorf("%s uses no metric", file)
		}
		for _, match := range used {
			if !names[match[1]] {
				t.Errorf("%s uses %s, which is missing", file, match[1])
			}
		}
	}
}
