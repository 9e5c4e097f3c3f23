package txn

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

func TestOnlyALargeTransactionDelaysTheNext(t *testing.T) {
	for size, wantDelay := range map[int]bool{1000: false, largeBytes: true} {
		withSharing(t, func(t *testing.T, s *sharingFixture) {
			s.fence.pacer.window = maxWindow
			s.fence.client.Window.Observe(maxSharedBytes, 0)
			var commits sync.WaitGroup
			defer commits.Wait()
			commit := func(i int32, records ...*kgo.Record) {
				at := &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders", Partition: i}, Epoch: -1}
				commits.Go(func() {
					if _, err := s.writers[i].Commit(s.ctx(), records, at); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
			blocked := s.hold(kmsg.Produce)
			defer blocked.open()
			half := make([]byte, size/2)
			commit(0, &kgo.Record{Topic: "orders", Value: half}, &kgo.Record{Topic: "orders", Value: half})
			commit(1)
			time.Sleep(maxSharedLinger / 2)
			if delayed := s.net.count(kmsg.EndTxn) == 0; delayed != wantDelay {
				t.Errorf("behind %d bytes, delayed = %v", size, delayed)
			}
			time.Sleep(maxSharedLinger)
			if s.net.count(kmsg.EndTxn) == 0 {
				t.Error("the blocked transaction still delays the next")
			}
		})
	}
}
