package cqlclient

import "github.com/gocql/gocql"

// A filter that lists only the proxy accepts a node while gocql knows it by the proxy's address, and rejects it once gocql
// has read the ring. The session would be left without a host. So after a filter has done that, the nodes that it rejects
// stay in the session, and are dialed only at a contact point.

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
