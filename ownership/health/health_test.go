package health

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

func TestReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Readiness)
		want := func(status int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			if r.ServeHTTP(w, httptest.NewRequest("GET", "/", nil)); w.Code != status || !strings.Contains(w.Body.String(), text) {
				t.Errorf("got %d %s, want %d %s", w.Code, w.Body, status, text)
			}
		}
		own, control, err := memory.NewControlled("a", func(c *lease.Config) { c.Hooks = ownership.Hooks{r} })
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close(t.Context())
		want(503, "no session")
		r.Probe(own)
		want(200, "ready") // a standby
		if _, err := own.Acquire(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		want(200, "ready")
		if err := control.Doubt("job"); err != nil { // It cuts the process off.
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		want(503, "safe deadline")
		time.Sleep(time.Minute)
		want(503, "cannot be read")
		control.Heal()
		want(200, "ready")
		r.Stop()
		want(503, "shutting down")
	})
}
