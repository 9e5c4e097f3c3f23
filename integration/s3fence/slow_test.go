//go:build linux

package s3fence_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

// The plain SDK finishes these requests, because it has no timeout.
func TestRequestsToASlowStoreFinish(t *testing.T) {
	t.Parallel()
	const timeout = 500 * time.Millisecond
	for name, c := range map[string]struct {
		match func(*http.Request) bool
		delay time.Duration
	}{
		"the head's write": {isHeadPut, timeout * 3 / 2},
		"an upload":        {isUpload, 4 * timeout},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, func(c *s3fence.Config) { c.Timeout = timeout })
			w := s.takeOver(1)
			s.link.add(&rule{match: c.match, times: -1, handle: func(r *http.Request) (*http.Response, error) {
				if err := retry.Sleep(r.Context(), c.delay); err != nil {
					return nil, r.Context().Err()
				}
				return direct.RoundTrip(r)
			}})
			s.write(w, fence.Accepted, put("a", s.upload(w, "text")))
			s.wantContent(s.read(), "a", "text")
		})
	}
}
