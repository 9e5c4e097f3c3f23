//go:build linux

package maintenance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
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
	must(t, err)
	t.Cleanup(func() { must(t, servers.Close()) })
	t.Log(servers.Chosen())
	return servers
}

// patience bounds every wait for which Tenure promises no time.
const patience = 2 * time.Minute

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// poll calls f until it returns nil or the limit has passed, and returns its last result.
func poll(limit time.Duration, f func() error) error {
	end := time.Now().Add(limit)
	for {
		err := f()
		if err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func figure(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Logf("FIGURE %s: %s", t.Name(), fmt.Sprintf(format, args...))
}

func withPort(hosts []string, port string) []string {
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, port))
	}
	return addresses
}
