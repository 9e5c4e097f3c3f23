package txn

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func linkedWriter(t *testing.T, cfg Config, link slowlink.Config) (*txnFixture, *Writer) {
	s := newTxnFixture(t, cfg)
	kafkatest.AllowLongTransactions(s.c)
	var err error
	s.fence, err = Open(s.ctx(), testGroup(ownership.Hooks{}), cfg, append(s.opts, kgo.Dialer(slowlink.New(t, link).Dialer(s.net.dial)))...)
	testutil.Must(t, err)
	t.Cleanup(s.fence.Close)
	w, _ := s.writer(1)
	return s, w
}

func TestLargeWriteOnASlowLink(t *testing.T) {
	for timeout, want := range map[time.Duration]fence.Verdict{0: fence.Accepted, 15 * time.Second: fence.NotApplied} {
		synctest.Test(t, func(t *testing.T) {
			s, w := linkedWriter(t, Config{TransactionTimeout: timeout}, slowlink.Config{Rate: 500_000})
			s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.TransactionAbortable, Count: 1}) // This attempt does not count.
			v, err := w.Write(s.ctx(), kafkatest.Kilobytes(10_000)...)
			if v != want || v == fence.NotApplied && !strings.Contains(err.Error(), "split this write") {
				t.Errorf("timeout %v: got %v, %v; want %v", timeout, v, err, want)
			}
		})
	}
}

// The record exceeds the socket's buffer, so its write blocks.
func TestTakeoverDoesNotWaitBehindARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := linkedWriter(t, Config{MaxBatchBytes: 10 << 20}, slowlink.Config{Rate: 500_000})
		testutil.Must(t, s.c.MoveTopicPartition("payments", 0, s.c.CoordinatorFor(s.fence.transactionalID("other"))))
		var writing sync.WaitGroup
		defer writing.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		writing.Go(func() { _, _ = w.Write(ctx, &kgo.Record{Topic: "payments", Value: make([]byte, 9<<20)}) })
		time.Sleep(time.Second)
		began := time.Now()
		s.writerOf("other")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the takeover took %v", took)
		}
	})
}

func TestOutageIsNotTakenForASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := linkedWriter(t, Config{TransactionTimeout: 15 * time.Second}, slowlink.Config{})
		frozen := newGate(s.c, nil, kmsg.Produce)
		frozen.close()
		time.AfterFunc(30*time.Second, frozen.open)
		_, err := w.Write(s.ctx(), kafkatest.Kilobytes(500)...)
		testutil.Must(t, err)
	})
}

// A write has 20 batches for one partition, and the leader refuses one while later ones are on their way.
func TestPipelinedBatchesKeepTheirOrder(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	for _, refused := range []int{1, 2, 7} {
		synctest.Test(t, func(t *testing.T) {
			s, w := linkedWriter(t, Config{MaxBatchBytes: 2000}, slowlink.Config{RoundTrip: roundTrip})
			seen := map[kmsg.Request]bool{}
			s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: 1, When: func(r kmsg.Request) bool {
				seen[r] = true
				return len(seen) == refused
			}})

			records := kafkatest.Kilobytes(20)
			began := time.Now()
			_, err := w.Write(s.ctx(), records...)
			testutil.Must(t, err)
			if took := time.Since(began); refused > 1 && took >= 20*roundTrip {
				t.Errorf("20 batches took %v", took)
			}
			for i, r := range records {
				if r.Offset != records[0].Offset+int64(i) {
					t.Errorf("batch %d refused: record %d has offset %d, and the first has %d", refused, i, r.Offset, records[0].Offset)
				}
			}
			if n := kafkatest.Committed(t, s.opts, "out")[string(records[0].Value)]; n != len(records) {
				t.Errorf("batch %d refused: %d records are committed", refused, n)
			}
		})
	}
}

func TestLeadersOfATopicNeedOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := linkedWriter(t, Config{}, slowlink.Config{RoundTrip: 2 * txnclient.MetadataMinAge})
		var afterFirst time.Time
		for partition := range int32(4) {
			_, err := s.fence.client.Leader(s.ctx(), txnclient.TopicPartition{Topic: "out", Partition: partition}, txnclient.MetadataMinAge)
			testutil.Must(t, err)
			afterFirst = cmp.Or(afterFirst, time.Now())
		}
		if took := time.Since(afterFirst); took > 0 {
			t.Errorf("the other partitions took %v", took)
		}
	})
}
