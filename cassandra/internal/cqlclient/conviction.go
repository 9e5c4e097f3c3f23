package cqlclient

import (
	"context"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// verifiedConviction keeps a host up while its open connections work. After a rotation of the password or the certificate, all
// nodes refuse new connections. The restart of one node would then make the fork close the connections to all others.
type verifiedConviction struct {
	gocql.ConvictionPolicy // the user's
	policy                 *Policy
}

const convictionProbeTimeout = time.Second

// AddFailure implements [gocql.ConvictionPolicy].
func (c verifiedConviction) AddFailure(err error, host *gocql.HostInfo) bool {
	return c.ConvictionPolicy.AddFailure(err, host) && (isDialFailure(err) || !c.responds(host))
}

func (c verifiedConviction) responds(host *gocql.HostInfo) bool {
	id := c.connectedAt(cqldriver.Address(host)) // A contact point has no id, and the fork convicts the node at its address.
	if id == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), convictionProbeTimeout)
	defer cancel()
	_, err := c.policy.readIdentity(ctx, Route{Host: id, Local: true})
	return err == nil
}

func (c verifiedConviction) connectedAt(address string) (hostID string) {
	p := c.policy
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.hosts {
		if p.up[h.HostID()] && cqldriver.Address(h) == address {
			return h.HostID()
		}
	}
	return ""
}
