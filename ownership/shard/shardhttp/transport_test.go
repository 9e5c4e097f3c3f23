package shardhttp_test

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

func TestTransportWaitsForASlowHandshake(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		time.Sleep(6 * time.Second)
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	transport := shardhttp.NewTransport()
	defer transport.CloseIdleConnections()
	transport.TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig
	response, err := (&http.Client{Transport: transport}).Get(server.URL)
	testutil.Must(t, err)
	response.Body.Close()
}
