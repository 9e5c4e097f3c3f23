package promtext

import (
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testutil"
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
			"tenure_troubles_total 0",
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

func TestEveryMetricOfTheAlertsHasItsName(t *testing.T) {
	_, provider := newHook(t)
	names := map[string]bool{}
	for _, f := range provider.families {
		names[f.name] = true
	}
	alerts, err := os.ReadFile("../../../../ownership/metrics/alerts.yaml")
	testutil.Must(t, err)
	used := regexp.MustCompile(`[ (](tenure_\w+)`).FindAllStringSubmatch(string(alerts), -1)
	if len(used) == 0 {
		t.Fatal("the alerts use no metric")
	}
	for _, match := range used {
		if !names[strings.TrimSuffix(match[1], "_bucket")] {
			t.Errorf("%s is missing", match[1])
		}
	}
}
