package cassandra

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership/lease"
)

// checkPermanentSessions warns of sessions that have no TTL.
func (a *admin) checkPermanentSessions(ctx context.Context, r *Report) {
	var owners []string
	err := a.store().ScanSessions(ctx, a.Timeout, func(s lease.Session) error {
		if s.Permanent {
			owners = append(owners, s.Owner)
		}
		return nil
	})
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the TTLs in table %s: %v", cqlname.SessionTable, err))
		return
	}
	if len(owners) == 0 {
		return
	}
	r.add(Warning, fmt.Sprintf("table %s.%s", a.cfg.Keyspace, cqlname.SessionTable),
		fmt.Sprintf("it has %s without a TTL, as after a copy, such as that of %q", binder.Plural(len(owners), "session"), owners[0]),
		"such a session counts as alive until a process asks for one of its resources",
		fmt.Sprintf("to remove them all, stop every process and run TRUNCATE %s.%s", cqlclient.Quote(a.cfg.Keyspace), cqlname.SessionTable))
}
