package txn

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyALoweredSizeLimitIsWaitedFor(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		var limit atomic.Int64
		limit.Store(5000)
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.MessageTooLarge, Count: -1, When: func(r kmsg.Request) bool {
			return int64(len(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)) > limit.Load()
		}})
		sized := func(n int) *kgo.Record { return &kgo.Record{Topic: "out", Value: make([]byte, n)} }
		w, _ := s.writer(1)
		wantAccepted(t, w, sized(2000))
		wantRefusal(t, w, sized(6000), false)
		limit.Store(1000)
		wantRefusal(t, w, sized(2000), true)
		wantRefusal(t, w, sized(2001), true)
		limit.Store(5000)
		wantAccepted(t, w, sized(2001))
		wantRefusal(t, w, sized(6000), false)
	})
}

func TestErrorsOfTheCallerAreFinal(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		replaced, _ := s.writer(1)
		w, _ := s.writer(2)
		wantRefusal(t, replaced, &kgo.Record{Topic: "out"}, false)
		wantRefusal(t, w, &kgo.Record{Topic: "no such name"}, false)
		for _, code := range []*kerr.Error{kerr.InvalidRecord, kerr.InvalidTopicException} {
			s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: code})
			wantRefusal(t, w, &kgo.Record{Topic: "out"}, false)
		}
	})
}

func TestRefusedTimestampMayHaveExpired(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		refuseOnce := kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidTimestamp}
		s.c.Fault(refuseOnce)
		wantRefusal(t, w, &kgo.Record{Topic: "out", Timestamp: time.Now()}, true)

		s.c.Fault(refuseOnce)
		began := time.Now()
		r := &kgo.Record{Topic: "out"}
		wantAccepted(t, w, r)
		if !r.Timestamp.After(began) {
			t.Errorf("the retry of a write at %v has the timestamp %v", began, r.Timestamp)
		}
	})
}

func TestFencedWriterStaysRecoverable(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		g.onDoubt = (*fakeGrant).hold
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidProducerEpoch})
		wantRefusal(t, w, &kgo.Record{Topic: "out"}, true)
		wantRefusal(t, w, &kgo.Record{Topic: "out"}, true)
	})
}
