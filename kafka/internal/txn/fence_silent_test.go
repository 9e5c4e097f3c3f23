package txn

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Three Writers write to a broker that answers no Produce request, and the fourth to another broker.
func TestOneWriterAtATimeTriesASilentLeader(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		const silent, healthy = 0, 1
		for partition, leader := range []int32{silent, silent, silent, healthy} {
			testutil.Must(t, s.c.MoveTopicPartition("out", int32(partition), leader))
		}
		var isSilent atomic.Bool
		isSilent.Store(true)
		s.c.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.KeepControl()
			return nil, nil, isSilent.Load() && s.c.CurrentNode() == silent
		})
		timeout := s.fence.client.Timeout
		began := time.Now()
		commits := s.startAll()
		s.want(fence.Accepted, commits[3])
		if took := time.Since(began); took > 5*timeout {
			t.Errorf("the write to the healthy broker waited for %v", took)
		}

		time.Sleep(s.fence.silent.memory - timeout/2) // Then the breaker closes, and the other Writers may try.
		if n := s.net.count(kmsg.TxnOffsetCommit); n != 3 {
			t.Errorf("%d transactions, want 3: the shared one, that of the healthy write, and one that tries the silent broker", n)
		}
		isSilent.Store(false)
		s.want(fence.Accepted, commits[:3]...)
		s.wantShared(0, 1, 2, 3)
	})
}
