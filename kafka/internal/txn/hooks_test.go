package txn

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

func TestUnknownHookHearsOfTakeovers(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		// A new connection also carries a request for the broker's versions. If that response were lost instead, the takeover
		// would fail with a closed connection, which is routine.
		s.writer(1)
		synctest.Wait()
		s.net.next(kmsg.InitProducerID, loseAnswer)
		s.writer(2)
		if e := s.verdict.unknowns; len(e) != 2 || e[0].Op != "take over" || e[0].Resolved != ownership.Unknown || e[1].Resolved != ownership.Applied {
			t.Errorf("got %+v", e)
		}
	})
}
