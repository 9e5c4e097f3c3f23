//go:build linux

package blame_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func serveHTTP(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server
}

// responding returns a server that gives each request the same response.
func responding(t *testing.T, status int, body string) *httptest.Server {
	return serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	})
}

func registryClient(t *testing.T, server *httptest.Server, opts ...sr.ClientOpt) *sr.Client {
	client, err := sr.NewClient(append(opts, sr.URLs(server.URL))...)
	testutil.Must(t, err)
	return client
}

func registryError(code int) string {
	return fmt.Sprintf(`{"error_code": %d, "message": "refused"}`, code)
}

func TestSchemaRegistry(t *testing.T) {
	const page = "<html><body>Sorry</body></html>"
	for _, test := range []struct {
		status int
		body   string
		want   blame.Cause
	}{
		{500, registryError(50001), blame.Outage},
		{500, page, blame.Outage},
		{501, "", blame.Outage},
		{503, registryError(50302), blame.Outage},
		{401, registryError(401), blame.Outage},
		{401, registryError(40101), blame.Outage},
		{403, registryError(40301), blame.Outage},
		{429, registryError(42901), blame.Outage},
		{422, registryError(42205), blame.Outage}, // read-only
		// A proxy's responses
		{200, page, blame.Outage},
		{200, "", blame.Outage},
		{302, page, blame.Outage},
		{400, page, blame.Outage},
		{404, "", blame.Outage},
		{404, "404 page not found", blame.Outage},
		{404, `{"message": "no route"}`, blame.Outage},
		// The registry's refusals
		{404, registryError(40403), blame.Record},
		{404, registryError(40401), blame.Record},
		{404, registryError(404), blame.Record}, // an id above the range of int32
		{409, registryError(409), blame.Record},
		{422, registryError(42201), blame.Record},
	} {
		err := errorOf(registryClient(t, responding(t, test.status, test.body)).SchemaByID(t.Context(), 1))
		if got := causeOf(fmt.Errorf("decoding: %w", err)); err == nil || got != test.want {
			t.Errorf("%d %s: cause %d, want %d: %v", test.status, test.body, got, test.want, err)
		}
	}

	truncating := serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "100") })
	wantOutage(t, "unable to read", func() error { return errorOf(registryClient(t, truncating).SchemaByID(t.Context(), 1)) })
	noToken := sr.PreReq(func(*http.Request) error { return errors.New("no token") })
	wantOutage(t, "no token", func() error { return errorOf(registryClient(t, truncating, noToken).SchemaByID(t.Context(), 1)) })

	if got := causeOf(sr.ErrStoreError); got != blame.Outage {
		t.Errorf("%v: cause %d", sr.ErrStoreError, got)
	}
	wantRecord(t, sr.ErrSchemaNotFound)
	wantRecord(t, new(sr.Serde).Decode([]byte("no header"), new(int)))
	wantRecord(t, new(sr.Serde).Decode([]byte{0, 0, 0, 0, 7}, new(int)))
}

func TestConsumersRejectOnlyUnknownSchemas(t *testing.T) {
	testutil.FullOnly(t)
	var failure atomic.Int64
	client := registryClient(t, serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		switch status := int(failure.Load()); {
		case status != 0:
			http.Error(w, registryError(100*status+1), status)
		case r.URL.Path != "/schemas/ids/1":
			http.Error(w, registryError(40403), http.StatusNotFound)
		default:
			_, _ = io.WriteString(w, `{"schema": "\"string\""}`)
		}
	}))
	all := startConsumers(t, func(r *kgo.Record) error {
		id, err := strconv.Atoi(string(r.Value))
		if err != nil { // The record needs no schema.
			return nil
		}
		return errorOf(client.SchemaByID(t.Context(), id))
	})
	all.wantRejected(0)
	for _, status := range []int64{http.StatusInternalServerError, http.StatusUnauthorized} {
		for _, c := range all.byName {
			c.failures.Store(0)
		}
		failure.Store(status)
		all.send(120, "1")
		all.until("has failed repeatedly", func(c *consumer) bool { return c.failures.Load() > 3 })
		failure.Store(0)
		all.wantRejected(0)
	}

	t.Log("scattered records have an unknown schema")
	for range 12 {
		all.send(1, "2")
		all.send(4, "1")
	}
	all.wantRejected(12)
	for name, c := range all.byName {
		if c.blocks.Load() > 0 {
			t.Errorf("%s was blocked", name)
		}
	}
}
