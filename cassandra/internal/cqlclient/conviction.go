package cqlclient

import (
	"context"
	"slices"
	"time"

	"github.com/gocql/gocql"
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
	if !slices.Contains(c.policy.Connected(), host.HostID()) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), convictionProbeTimeout)
	defer cancel()
	_, err := c.policy.readIdentity(ctx, Route{Host: host.HostID(), Local: true})
	return err == nil
}
