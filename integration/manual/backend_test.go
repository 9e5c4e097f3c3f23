package manual

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A dialer connects a client through a fault. With nil, the client connects directly.
type dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// A backend is Cassandra or Kafka.
type backend interface {
	// open returns the client of another process.
	open(t *testing.T, through dialer) ownership.Ownership
	// shards returns the backend of another member.
	shards(t *testing.T) shard.Backend
	// loseData deletes all that the servers know about tenures.
	loseData(t *testing.T)
	// flags direct the tenure command to the servers.
	flags() []string
}

// onBoth runs a test on both backends at once.
func onBoth(t *testing.T, timing ownership.Timing, test func(*testing.T, backend)) {
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		test(t, newCassandra(t, timing))
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		test(t, newKafka(t, timing))
	})
}

func newProxy(t *testing.T, protocol faultproxy.Protocol, servers *cluster.Cluster, usualPort string) *faultproxy.Network {
	addresses := servers.Addresses()
	for i, address := range addresses {
		if !strings.Contains(address, ":") {
			addresses[i] = net.JoinHostPort(address, usualPort)
		}
	}
	proxy, err := faultproxy.New(protocol, addresses...)
	testutil.Must(t, err)
	t.Cleanup(proxy.Close)
	return proxy
}

func wantValues(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("the stored values are %q, want %q", got, want)
	}
}
