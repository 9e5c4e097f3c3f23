package cassandra

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestUnansweredRenewalIsRepeatedOnAnotherNode(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		held, err := p.db.Acquire(p.Context(), "leader")
		testutil.Must(p, err)
		defer func() { testutil.Must(p, held.Release(p.Context())) }()
		var silent atomic.Pointer[cqlfake.Node] // The coordinator of the next renewal.
		renewsThere := func(r cqlfake.Request) bool {
			if !r.Conditional() || r.Statements[0].Table != cqlname.SessionTable {
				return false
			}
			silent.CompareAndSwap(nil, r.Node)
			return r.Node == silent.Load()
		}
		p.fake.Inject(cqlfake.Fault{If: renewsThere, Delay: time.Minute, Times: -1})
		before, began := held.Deadline(), time.Now()
		testutil.Until(p, time.Minute, "the session is renewed", func() bool { return held.Deadline().After(before) })
		if took, want := time.Since(began), 6*time.Second; took > want { // RenewEvery and RequestTimeout.
			p.Errorf("the renewal came after %v, want at most %v", took, want)
		}
		p.fake.Heal()
	})
}
