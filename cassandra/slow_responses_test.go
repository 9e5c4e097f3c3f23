package cassandra_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Each response takes three quarters of RequestTimeout. These operations send several requests in one call of the store.
func TestRequestTimeoutBoundsEachRequest(t *testing.T) {
	for name, operation := range map[string]func(*network) error{
		"takeover":   func(n *network) error { return n.acquire(n.within(30*timeout), "expired") },
		"new name":   func(n *network) error { return n.acquire(n.within(30*timeout), "new") },
		"revocation": func(n *network) error { return n.p.Revoke(n.within(30*timeout), "expired") },
		"holder": func(n *network) error {
			_, err := n.p.Holder(n.within(30*timeout), "expired")
			return err
		},
		"job": func(n *network) error { return n.saveJob(2) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				n.leave("expired")
				testutil.Must(t, n.saveJob(1))
				time.Sleep(netTTL)
				n.c.Inject(cqlfake.Fault{AnswerDelay: timeout * 3 / 4, Times: -1})
				defer n.c.Heal()
				testutil.Must(t, operation(n))
			})
		})
	}
}

func (n *network) saveJob(revision int64) error {
	ctx, cancel := ctxutil.WithRequestTimeout(n.Context(), timeout)
	defer cancel()
	_, err := n.store.(jobstore.Store).SaveJob(ctx, "job", jobstore.Entry{Revision: revision})
	return err
}
