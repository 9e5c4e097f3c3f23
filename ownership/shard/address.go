package shard

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/tenure-go/tenure/ownership"
)

// warnOfWildcard reports an address that a server can listen on, but that other hosts cannot reach. It is not an error,
// because it works on a single host.
func (m *Member) warnOfWildcard(cfg Config) {
	if !isWildcard(cfg.Address) {
		return
	}
	err := fmt.Errorf("shard.Config.Address is %q, which other hosts cannot reach; use this host's name or IP address", cfg.Address)
	m.report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: cfg.Name, Owner: m.Owner(), Attempt: 1, Err: err})
}

// isWildcard reports whether a host:port or a URL has an unspecified host, as in ":80", "0.0.0.0:80" and "[::]:80".
func isWildcard(address string) bool {
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified()
}
