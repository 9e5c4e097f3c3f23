//go:build linux

package maintenance

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// An operator maintains the servers of a running fleet. It keeps a DNS name and a load balancer pointed at them.
type operator struct {
	*fleet
	hostName string
	balancer *faultproxy.Balancer
	slowest  time.Duration // of the current procedure's waits for progress
}

// newOperator starts one process for each kind of contact point.
func newOperator(t *testing.T, b backend, servers *cluster.Cluster) *operator {
	if err := servers.CanMaintain(); err != nil {
		t.Skip("not applicable: ", err)
	}
	o := &operator{balancer: newBalancer(t)}
	o.fleet = newFleet(t, b, servers)
	o.hostName = string(o.service) + ".test"
	o.publishAddresses()
	o.start(t, "by-first-addresses", route{contactPoints: servers.Addresses()})
	o.start(t, "by-dns-name", route{contactPoints: []string{net.JoinHostPort(o.hostName, b.port())}})
	o.start(t, "by-load-balancer", route{contactPoints: []string{o.balancer.Address()}})
	o.awaitProgress(t, patience, "at the start")
	return o
}

func newBalancer(t *testing.T, servers ...string) *faultproxy.Balancer {
	b, err := faultproxy.NewBalancer(servers...)
	testutil.Must(t, err)
	t.Cleanup(b.Down)
	return b
}

func (o *operator) publishAddresses() {
	hosts := o.servers.Addresses()
	dns.set(o.hostName, hosts)
	o.balancer.SetServers(withPort(hosts, o.backend.port())...)
}

// perform runs a procedure as a subtest. The servers' state is unknown after a failure, so that ends the test.
func (o *operator) perform(t *testing.T, name string, procedure func(*testing.T)) {
	passed := t.Run(name, func(t *testing.T) {
		began := time.Now()
		o.slowest = 0
		procedure(t)
		testutil.Figure(t, "%.0f s; after each step, all workloads worked within %.1f s", time.Since(began).Seconds(), o.slowest.Seconds())
	})
	if !passed {
		t.FailNow()
	}
}

// checkService starts a new process, waits until it and all others work, and stops it. Its contact points include any
// node that is down.
func (o *operator) checkService(t *testing.T, when string) {
	t.Helper()
	began := time.Now()
	o.log.Warn("checking the service " + when)
	name := fmt.Sprint("new-", o.started)
	o.start(t, name, route{contactPoints: o.servers.Addresses()})
	o.awaitProgress(t, patience, when)
	took := time.Since(began)
	t.Logf("%s, a new process and all others worked within %.1f s", when, took.Seconds())
	o.slowest = max(o.slowest, took)
	o.stop(t, name)
}

// bringBack starts a node that is down. It checks the service before and after that.
func (o *operator) bringBack(t *testing.T, i int, change cluster.Change) {
	t.Helper()
	o.checkService(t, fmt.Sprintf("while node %d is down", i))
	testutil.Must(t, o.servers.Node(i).Start(t.Context(), change))
	o.publishAddresses()
	o.checkService(t, fmt.Sprintf("after node %d came back", i))
}

func (o *operator) restartEach(t *testing.T, change cluster.Change) {
	t.Helper()
	for i, node := range o.servers.Nodes() {
		testutil.Must(t, node.Stop(t.Context()))
		o.bringBack(t, i, change)
	}
}

func (o *operator) upgrade(t *testing.T) { o.restartEach(t, cluster.Change{Upgrade: true}) }

func (o *operator) restartOntoNewAddresses(t *testing.T) {
	o.restartEach(t, cluster.Change{NewAddress: true})
}

// replaceNode crashes a node, and starts one on a new address and an empty disk in its place.
func (o *operator) replaceNode(t *testing.T) {
	const replaced = 1
	testutil.Must(t, o.servers.Node(replaced).Kill())
	o.bringBack(t, replaced, cluster.Change{NewAddress: true, EmptyDisk: true})
}

func (o *operator) addNode(t *testing.T) {
	testutil.Must(t, o.servers.AddNode(t.Context()))
	o.publishAddresses()
	o.checkService(t, "after a node was added")
}
