//go:build linux

package maintenance

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	outageLength = time.Second
	// recoveryLimit bounds the time until each process has made a write or a renewal.
	recoveryLimit = 10 * time.Second
	// workloadLimit bounds the time until all workloads have had their turns, which on a busy machine takes over 10 s even
	// without an outage.
	workloadLimit = 45 * time.Second
	// observation is how long the processes must keep working after an outage. gocql first reconnects to the proxy, and
	// replaces that address only after it has waited 11 s for each silent node.
	observation = 40 * time.Second
)

// testCassandraProxyOutage runs processes that reach the nodes only through a proxy.
func testCassandraProxyOutage(t *testing.T, servers *cluster.Cluster) {
	nodes := withPort(servers.Addresses(), cassandraBackend{}.port())
	for _, c := range []struct {
		name         string
		noHostLookup bool
		dialNode     dialFunc
	}{
		{"defaults, nodes refuse", false, refuse},
		{"defaults, nodes are silent", false, stall},
		{"no host lookup, nodes refuse", true, refuse},
		{"no host lookup, nodes are silent", true, stall},
	} {
		t.Run(c.name, func(t *testing.T) {
			portForward := newBalancer(t, nodes[0])
			loadBalancer := newBalancer(t, nodes...)
			f := newFleet(t, cassandraBackend{}, servers)
			deployment := f.open(t, "deployment", route{contactPoints: nodes}) // creates the tables
			testutil.Must(t, deployment.Close(t.Context()))
			t.Parallel()
			for name, proxy := range map[string]*faultproxy.Balancer{"by-port-forward": portForward, "by-load-balancer": loadBalancer} {
				dial := dialOnly(map[string]string{proxy.Address(): proxy.Address()}, c.dialNode)
				f.start(t, name, route{contactPoints: []string{proxy.Address()}, dial: dial, noHostLookup: c.noHostLookup})
			}
			checkRecovery(t, f, portForward, loadBalancer)
		})
	}
}

// testKafkaProxyOutage has a proxy for each broker, because Kafka's clients must reach them all.
func testKafkaProxyOutage(t *testing.T, servers *cluster.Cluster) {
	brokers := withPort(servers.Addresses(), kafkaBackend{}.port())
	var proxies []*faultproxy.Balancer
	reachable := map[string]string{}
	for _, broker := range brokers {
		proxy := newBalancer(t, broker)
		proxies = append(proxies, proxy)
		reachable[broker] = proxy.Address()
	}
	f := newFleet(t, kafkaBackend{}, servers)
	for _, name := range []string{"first", "second"} {
		f.start(t, name, route{contactPoints: brokers, dial: dialOnly(reachable, refuse)})
	}
	checkRecovery(t, f, proxies...)
}

// checkRecovery causes two outages, because a driver's state after a reconnection differs from that at its start.
func checkRecovery(t *testing.T, f *fleet, proxies ...*faultproxy.Balancer) {
	f.awaitProgress(t, patience, "at the start")
	checkOutage(t, f, proxies, "after the first outage")
	for end := time.Now().Add(observation); time.Now().Before(end); {
		f.awaitProgress(t, workloadLimit, "between the outages")
	}
	checkOutage(t, f, proxies, "after the second outage")
	f.passLeadership(t)
}

func checkOutage(t *testing.T, f *fleet, proxies []*faultproxy.Balancer, when string) {
	f.log.Warn("taking the proxies down")
	for _, proxy := range proxies {
		proxy.Down()
	}
	time.Sleep(outageLength)
	for _, proxy := range proxies {
		testutil.Must(t, proxy.Up())
	}
	began := time.Now()
	f.progress.reset()
	each := map[achievement]int{}
	for name := range f.processes {
		each[reachedServers(name)] = 1
	}
	f.await(t, recoveryLimit, when, each)
	recovered := time.Since(began)
	f.await(t, workloadLimit, when, f.allWorkloads())
	testutil.Figure(t, "%s, each process worked within %.1f s, and all workloads within %.1f s", when, recovered.Seconds(), time.Since(began).Seconds())
}

// dialOnly connects each key of reachable to its value, and leaves other addresses to unreachable.
func dialOnly(reachable map[string]string, unreachable dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		target, found := reachable[address]
		if !found {
			return unreachable(ctx, network, address)
		}
		var dialer net.Dialer
		return dialer.DialContext(ctx, network, target)
	}
}

func refuse(_ context.Context, network, _ string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
}

// stall does what gocql's own dialer does if a firewall drops its packets.
func stall(ctx context.Context, network, _ string) (net.Conn, error) {
	select {
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	case <-time.After(gocql.NewCluster().ConnectTimeout):
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
}
