package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

func TestUnknownHookHearsOfTakeovers(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		s.net.next(kmsg.InitProducerID, loseAnswer)
		s.writer(1)
		if e := s.verdict.unknowns; len(e) != 2 || e[0].Op != "take over" || e[0].Resolved != ownership.Unknown || e[1].Resolved != ownership.Applied {
			t.Errorf("got %+v", e)
		}
	})
}
