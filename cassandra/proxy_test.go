package cassandra

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/drivertest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const proxyAddress = "203.0.113.9:9042"

// proxiedNetwork is a Dialer for a process that reaches a cluster through one proxy.
type proxiedNetwork struct {
	fake    *cqlfake.Cluster
	targets []*cqlfake.Node // the proxy takes them in turn
	silent  bool            // the nodes' own addresses drop packets instead of refusing them

	mu        sync.Mutex
	away      bool
	reachable map[string]bool // own addresses that work
	proxied   []*droppingConn
	dialed    map[string]bool
}

// droppingConn simulates a half-open connection: once forgotten is set, it discards all writes.
type droppingConn struct {
	net.Conn
	forgotten atomic.Bool
}

func (c *droppingConn) Write(p []byte) (int, error) {
	if c.forgotten.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (n *proxiedNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.dial(ctx, network, address)
	if conn != nil || err != nil {
		return conn, err
	}
	if n.silent && address != proxyAddress {
		select {
		case <-ctx.Done():
		case <-time.After(11 * time.Second):
		}
		return nil, &net.OpError{Op: "dial", Err: syscall.ETIMEDOUT}
	}
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

// dial returns neither a connection nor an error if the address cannot be reached.
func (n *proxiedNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialed[address] = true
	if n.reachable[address] {
		return n.fake.DialContext(ctx, network, address)
	}
	if address != proxyAddress || n.away {
		return nil, nil
	}
	conn, err := n.fake.DialContext(ctx, network, n.targets[len(n.proxied)%len(n.targets)].Address())
	if err != nil {
		return nil, err
	}
	proxied := &droppingConn{Conn: conn}
	n.proxied = append(n.proxied, proxied)
	return proxied, nil
}

func (n *proxiedNetwork) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *proxiedNetwork) outage(d time.Duration) {
	n.change(func() { n.away = true })
	for _, node := range n.targets {
		node.Disconnect()
	}
	time.Sleep(d)
	n.change(func() { n.away = false })
}

func (n *proxiedNetwork) clusterConfig() *gocql.ClusterConfig {
	cluster := n.fake.ClusterConfig()
	cluster.Hosts = []string{proxyAddress}
	cluster.Dialer = n
	cluster.Logger = log.New(io.Discard, "", 0)
	return cluster
}

// behindProxy runs a test in virtual time. The proxy leads to the first node.
func behindProxy(t *testing.T, options cqlfake.Options, test func(*testing.T, *proxiedNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		fake := cqlfake.Start(t, options)
		test(t, &proxiedNetwork{fake: fake, targets: fake.Nodes()[:1], reachable: map[string]bool{}, dialed: map[string]bool{}})
	})
}

// knowsNodeAtProxy reports whether the driver gives the first node the address of the contact point. The fork does not.
func knowsNodeAtProxy() bool { return !drivertest.IsFork() }

func TestSessionReconnectsThroughAProxy(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, c := range map[string]struct {
		nodes                                int
		silent, balanced, noLookup, filtered bool
	}{
		"one node":                   {nodes: 1},
		"one node, firewall":         {nodes: 1, silent: true},
		"port-forward":               {nodes: 3},
		"port-forward, no lookup":    {nodes: 3, noLookup: true},
		"load balancer":              {nodes: 3, balanced: true},
		"load balancer, firewall":    {nodes: 3, balanced: true, silent: true},
		"load balancer, all of them": {nodes: 3, balanced: true, silent: true, noLookup: true},
		"filter":                     {nodes: 3, filtered: true},
		"filter, no lookup":          {nodes: 1, filtered: true, noLookup: true},
		"filter, load balancer":      {nodes: 3, filtered: true, balanced: true, noLookup: true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.filtered && !knowsNodeAtProxy() {
				t.Skip("not applicable: the driver itself refuses a filter that allows only the proxy")
			}
			behindProxy(t, cqlfake.Options{Nodes: c.nodes}, func(t *testing.T, network *proxiedNetwork) {
				network.silent = c.silent
				if c.balanced {
					network.targets = network.fake.Nodes()
				}
				cluster := network.clusterConfig()
				cluster.DisableInitialHostLookup = c.noLookup
				if c.filtered {
					cluster.HostFilter = gocql.WhiteListHostFilter(proxyAddress)
				}
				db := openClient(t, cluster, developmentConfig())
				for outage := range 3 {
					network.outage(time.Second)
					time.Sleep(9 * time.Second)
					for range 60 { // The process must stay connected after the driver has read the ring.
						if _, err := db.Holder(t.Context(), "leader"); err != nil {
							t.Fatalf("after outage %d: %v", outage+1, err)
						}
						time.Sleep(time.Second)
					}
				}
				network.change(func() {
					if c.filtered && len(network.dialed) > 1 {
						t.Errorf("the filter allows only the proxy, but the session has dialed %v", network.dialed)
					}
				})
			})
		})
	}
}

func TestConnectionsThatAProxyHasForgottenAreReplaced(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 3}, func(t *testing.T, network *proxiedNetwork) {
		network.targets = network.fake.Nodes()
		db := openClient(t, network.clusterConfig(), developmentConfig())
		for range 2 {
			time.Sleep(time.Minute)
			var connections int
			network.change(func() { connections = len(network.proxied) })
			time.Sleep(time.Minute)
			network.change(func() {
				if opened := len(network.proxied) - connections; opened > 0 {
					t.Errorf("%d healthy connections were replaced", opened)
				}
				for _, conn := range network.proxied {
					conn.forgotten.Store(true)
				}
			})
			heartbeat := cqldriver.Detect().Heartbeat
			time.Sleep(2*heartbeat + 4*time.Second) // An idle connection writes only its heartbeat.
			for range 20 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, err := db.Holder(ctx, "leader")
				cancel()
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

func TestProxyDoesNotStandInForAnotherDataCenter(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 2, DataCenters: []string{"west", "east"}}, func(t *testing.T, network *proxiedNetwork) {
		cfg := Config{Keyspace: "app", Serial: gocql.LocalSerial, DataCenter: "east"}
		db, err := Connect(t.Context(), network.clusterConfig(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		time.Sleep(time.Minute)
		if _, _, err := newAdmin(db, cfg).SchemaVersion(t.Context(), cqlclient.Route{}); !errors.Is(err, gocql.ErrNoConnections) {
			t.Errorf("a node in the west has coordinated a request for the east: %v", err)
		}
	})
}

func TestProxiedNodeDoesNotAnswerForOthers(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 3}, func(t *testing.T, network *proxiedNetwork) {
		cfg := developmentConfig()
		db := openClient(t, network.clusterConfig(), cfg).Session()
		a := newAdmin(db, cfg.withDefaults())
		id, err := a.TableID(t.Context(), cqlclient.Route{}, "app", cqlname.MetaTable)
		if err != nil || a.AllNodesHave(t.Context(), "app", cqlname.MetaTable, id) {
			t.Errorf("one node has confirmed a table for all three: %v", err)
		}
		report, err := Check(t.Context(), db, cfg)
		want := 2
		if !knowsNodeAtProxy() {
			want = 3
		}
		if unchecked := strings.Count(report.String(), "not checked: clock of node"); err != nil || unchecked != want {
			t.Errorf("want %d unchecked clocks, got %v, %v", want, report, err)
		}
	})
}

func TestProxyIsNotUsedForNodesThatCanBeReached(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 3}, func(t *testing.T, network *proxiedNetwork) {
		up, down := network.fake.Node(1), network.fake.Node(2)
		network.reachable[up.Address()] = true
		openClient(t, network.clusterConfig(), developmentConfig())
		time.Sleep(time.Minute)
		network.change(func() { network.reachable[down.Address()] = true })
		time.Sleep(10 * time.Second)
		if down.Connections() == 0 {
			t.Error("the proxy has taken the place of a node that was down at the start")
		}
	})
}

// Configure replaces gocql's own dialer, which reads the settings when the session is created.
func TestTLSThatIsSetAfterConfigureIsUsed(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		if err := Configure(cluster, developmentConfig()); err != nil {
			t.Fatal(err)
		}
		copied := *cluster
		copied.SslOpts = &gocql.SslOptions{CaPath: "missing.pem"}
		db, err := copied.CreateSession()
		if err == nil {
			db.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "missing.pem") {
			t.Errorf("got %v, want an error about the file", err)
		}
	})
}

// portForwards is a Dialer that reaches node i only at port firstForward+i of forwardIP(i).
type portForwards struct {
	fake    *cqlfake.Cluster
	reached sync.Map // by the index of the node
}

const firstForward = 31042

// forwardIP differs between the nodes, because plain gocql often finds no host if they share an address.
func forwardIP(node int) string { return "203.0.113." + strconv.Itoa(10+node) }

func (f *portForwards) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	for i, node := range f.fake.Nodes() {
		if address == net.JoinHostPort(forwardIP(i), strconv.Itoa(firstForward+i)) {
			f.reached.Store(i, true)
			return f.fake.DialContext(ctx, network, node.Address())
		}
	}
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func (f *portForwards) Translate(ip net.IP, port int) (net.IP, int) {
	for i, node := range f.fake.Nodes() {
		if strings.HasPrefix(node.Address(), ip.String()+":") {
			return net.ParseIP(forwardIP(i)), firstForward + i
		}
	}
	return ip, port
}

// This test runs in real time, so that it also works with ScyllaDB's fork.
func TestEachNodeIsDialedAtItsTranslatedPort(t *testing.T) {
	forwards := &portForwards{fake: cqlfake.Start(t, cqlfake.Options{Nodes: 3})}
	cluster := forwards.fake.ClusterConfig()
	cluster.Hosts = []string{forwardIP(0)}
	cluster.Port = firstForward
	cluster.Dialer = forwards
	cluster.AddressTranslator = forwards
	testutil.Must(t, Configure(cluster, testConfig()))
	execute(t, createSession(t, cluster), "SELECT key FROM system.local")
	for i := range forwards.fake.Nodes() {
		if _, reached := forwards.reached.Load(i); !reached {
			t.Errorf("node %d was not reached", i)
		}
	}
}
