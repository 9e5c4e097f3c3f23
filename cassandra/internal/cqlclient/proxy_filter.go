package cqlclient

import "github.com/gocql/gocql"

// A user's HostFilter may allow only the proxy's address. gocql first knows a node by that address, so the filter accepts it.
// A ring refresh then gives the node its own address, the filter rejects it, and the session has no host left.
//
// Accept detects such a filter: it has accepted a node at the proxy's address, and later rejected the same node. From then
// on, Accept keeps the rejected nodes, and DialHost connects to them only through a contact point.

// Accept implements [gocql.HostFilter].
func (d *proxyDialer) Accept(host *gocql.HostInfo) bool {
	passes := d.passesFilter(host)
	if isContactPoint(host) {
		return passes
	}
	d.noteNode(host)
	d.noteFiltered(host, passes)
	return passes || d.isProxyOnly(host) && len(d.substitutes(host)) > 0
}

func (d *proxyDialer) passesFilter(host *gocql.HostInfo) bool {
	return d.filter == nil || d.filter.Accept(host)
}

// noteFiltered records the filter's answer for a node.
func (d *proxyDialer) noteFiltered(node *gocql.HostInfo, passes bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case passes && !hasOwnAddress(node):
		d.passedAtProxy = node.HostID()
	case !passes && d.passedAtProxy == node.HostID():
		d.filterListsProxy = true
	}
}

// isProxyOnly reports whether the user's filter forbids a node's own address, but allows the proxy's.
func (d *proxyDialer) isProxyOnly(host *gocql.HostInfo) bool {
	d.mu.Lock()
	listsProxy := d.filterListsProxy
	d.mu.Unlock()
	return listsProxy && !isContactPoint(host) && !d.passesFilter(host)
}
