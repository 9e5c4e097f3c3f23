package main

import (
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/tenure-go/tenure/examples/internal/example"
)

func TestServesMetricsAndReadiness(t *testing.T) {
	*listen = "127.0.0.1:0"
	server := example.Start(t, run).Await(1, `(http://\S+)/metrics`)[0][1]
	for pattern, path := range map[string]string{
		`^ready`: "/readyz", `tenure_held\S* 1`: "/metrics", `tenure_write_duration_seconds_count\S* [1-9]`: "/metrics",
		`tenure_verdicts_total\S*"stale"} 0`: "/metrics", `tenure_unknown_outcomes_total`: "/metrics",
	} {
		var body []byte
		for end := time.Now().Add(time.Minute); !regexp.MustCompile(pattern).Match(body); time.Sleep(20 * time.Millisecond) {
			response, err := http.Get(server + path)
			if err != nil || time.Now().After(end) {
				t.Fatalf("%v; want %s in:\n%s", err, pattern, body)
			}
			body, _ = io.ReadAll(response.Body)
			response.Body.Close()
		}
	}
}
