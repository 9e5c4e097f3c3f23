package txn

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestBatchesAreSplitToFitTheTopic(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		limit := s.fail(topicLimit(10_000), kmsg.Produce)
		// write returns the number of Produce requests for 100 records of 1 kB.
		write := func(at *txnclient.Commit) int {
			var records []*kgo.Record
			for range 100 {
				value := fmt.Sprintf("%1000d", len(s.accepted))
				records = append(records, &kgo.Record{Topic: "out", Value: []byte(value)})
				s.accepted[value] = 1
			}
			before := s.net.count(kmsg.Produce)
			_, err := s.writers[0].Commit(s.ctx(), records, at)
			testutil.Must(t, err)
			if !slices.IsSortedFunc(records, func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) }) {
				t.Error("the records have changed their order")
			}
			return s.net.count(kmsg.Produce) - before
		}
		shared := &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders"}, Offset: 1, Epoch: -1}
		for _, at := range []*txnclient.Commit{shared, nil} {
			first := write(at)
			if second := write(at); second >= first {
				t.Errorf("the first write needed %d requests, and the second %d", first, second)
			}
			if at == shared {
				s.wantShared(0, 1, 2, 3)
			}
			time.Sleep(txnclient.SplitMemory)
		}

		large := &kgo.Record{Topic: "out", Value: make([]byte, 20_000)}
		if v, err := s.writers[0].Write(s.ctx(), &kgo.Record{Topic: "out"}, large); v != fence.NotApplied || !errors.Is(err, kerr.MessageTooLarge) {
			t.Error(v, err)
		}
		limit.Remove()
		time.Sleep(txnclient.SplitMemory)
		if n := write(nil); n != 1 {
			t.Errorf("a write needed %d requests after the limit was raised", n)
		}
	})
}

func TestWriteFollowsATopicThatHasShrunk(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		last := kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
			return func(_ *kgo.Record, n int) int { return n - 1 }
		})
		s.fence = s.newFence(Config{Partitioner: last})
		w, _ := s.writer(1)
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		admin := kadm.NewClient(s.member)
		_, err := admin.DeleteTopic(s.ctx(), "out")
		testutil.Must(t, err)
		_, err = admin.CreateTopic(s.ctx(), 1, 1, nil, "out")
		testutil.Must(t, err)
		began := time.Now()
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		if took := time.Since(began); took > time.Second {
			t.Errorf("the write took %v", took)
		}
	})
}
