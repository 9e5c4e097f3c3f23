package cqlclient

import (
	"net"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// Install makes p the host policy of cluster, and lets the session reconnect through a proxy. onRefusal is called when a node begins
// to refuse the login or TLS, and for a broken TLS file.
func (p *Policy) Install(cluster *gocql.ClusterConfig, driver cqldriver.Traits, onRefusal func(error)) {
	if cluster.DisableInitialHostLookup && driver.NeedsHostLookup {
		cluster.DisableInitialHostLookup = false // The dialer copes with nodes that cannot be reached at their own addresses.
		p.forcedLookup = true
	}
	if earlier, ok := p.HostSelectionPolicy.(*Policy); ok && earlier.forcedLookup {
		p.forcedLookup = true
	}
	p.NoHostLookup = cluster.DisableInitialHostLookup
	d := &proxyDialer{
		forcedLookup: p.forcedLookup,
		heartbeat:    driver.Heartbeat,
		severalNodes: p.NoHostLookup,
		base:         &baseDialer{cluster: cluster, user: cluster.HostDialer},
		filter:       cluster.HostFilter,
		partialRing:  p.NoHostLookup && p.DataCenter != "",
		dataCenters:  map[string]bool{},
		redirected:   map[string][]net.Conn{},
	}
	if earlier, ok := cluster.HostDialer.(*proxyDialer); ok {
		d.base.user = earlier.base.user
	}
	if earlier, ok := cluster.HostFilter.(*proxyDialer); ok {
		d.filter = earlier.filter
	}
	if cluster.AuthProvider != nil {
		d.userChange = &userChange{provider: cluster.AuthProvider, failures: &p.failures, conns: map[string][]net.Conn{}}
		cluster.AuthProvider = d.userChange.provide
	}
	p.failures.user = cluster.ConnectObserver
	if earlier, ok := cluster.ConnectObserver.(*connectFailures); ok {
		p.failures.user = earlier.user
	}
	if earlier, ok := cluster.ConvictionPolicy.(verifiedConviction); ok {
		cluster.ConvictionPolicy = earlier.ConvictionPolicy
	}
	if driver.ConvictsEarly && cluster.ConvictionPolicy != nil {
		cluster.ConvictionPolicy = verifiedConviction{cluster.ConvictionPolicy, p}
	}
	p.failures.onRefusal = onRefusal
	p.dialer = d
	cluster.ConnectObserver = &p.failures
	cluster.PoolConfig.HostSelectionPolicy = p
	cluster.HostDialer = d
	cluster.HostFilter = d
}
