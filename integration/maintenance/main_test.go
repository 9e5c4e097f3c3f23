//go:build linux

package maintenance

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	os.Unsetenv("TENURE_TEST_CASSANDRA")
	os.Unsetenv("TENURE_TEST_KAFKA")
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dns.dial}
	os.Exit(cluster.Run(m))
}

// startServers returns a cluster that only this test uses.
func startServers(t *testing.T, start func(context.Context) (*cluster.Cluster, error)) *cluster.Cluster {
	servers, err := start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, servers.Close()) })
	t.Log(servers.Chosen())
	return servers
}

// patience bounds every wait for which Tenure promises no time.
const patience = 2 * time.Minute

func withPort(hosts []string, port string) []string {
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, port))
	}
	return addresses
}
