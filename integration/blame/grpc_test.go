//go:build linux

package blame_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// callGRPC returns a call to a server that speaks HTTP/2, and responds with the given status and headers.
func callGRPC(t *testing.T, status int, headers map[string]string) func() error {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for name, value := range headers {
			w.Header().Set(name, value)
		}
		w.WriteHeader(status)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	conn, err := grpc.NewClient("passthrough:///"+server.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	testutil.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	client := grpc_health_v1.NewHealthClient(conn)
	return func() error { return errorOf(client.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})) }
}

func TestGRPCBehindAProxy(t *testing.T) {
	for _, status := range []int{200, 302, 400, 401, 403, 404, 429, 500, 502, 503} {
		wantOutage(t, "rpc error", callGRPC(t, status, map[string]string{"Content-Type": "text/html"}))
		wantOutage(t, "rpc error", callGRPC(t, status, nil))
	}
	const unknown, invalidArgument = "2", "3"
	for _, code := range []string{unknown, invalidArgument} {
		wantRecord(t, callGRPC(t, 200, map[string]string{"Content-Type": "application/grpc", "Grpc-Status": code, "Grpc-Message": "no amount"})())
	}
}
