package txn

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

// batchPartitioner takes the next partition for each batch.
type batchPartitioner struct {
	batches int
	broken  bool
}

func (p *batchPartitioner) ForTopic(string) kgo.TopicPartitioner { return p }
func (p *batchPartitioner) RequiresConsistency(*kgo.Record) bool { return false }
func (p *batchPartitioner) Partition(_ *kgo.Record, n int) int   { return (p.batches - 1) % n }

func (p *batchPartitioner) OnNewBatch() {
	if p.broken {
		panic("broken")
	}
	p.batches++
}

// emptiestPartitioner takes the lowest of the partitions with the fewest records.
type emptiestPartitioner struct{ kgo.TopicPartitioner }

func (p emptiestPartitioner) ForTopic(string) kgo.TopicPartitioner { return p }

func (emptiestPartitioner) PartitionByBackup(_ *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	waiting := make([]int64, n)
	for backup.Rem() > 0 {
		at, records := backup.Next()
		waiting[at] = records
	}
	return slices.Index(waiting, slices.Min(waiting))
}

// wantPartitions writes one record of 800 bytes for each wanted partition.
func wantPartitions(t *testing.T, w *Writer, want ...int32) {
	t.Helper()
	var records []*kgo.Record
	for range want {
		records = append(records, &kgo.Record{Topic: "out", Value: make([]byte, 800)})
	}
	_, err := w.Write(testContext(t), records...)
	var got []int32
	for _, r := range records {
		got = append(got, r.Partition)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("the partitions are %v, want %v: %v", got, want, err)
	}
}

func TestPartitionerLearnsOfEachBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		partitioner := new(batchPartitioner)
		w, _ := newTxnFixture(t, Config{Partitioner: partitioner, MaxBatchBytes: 2000}).writer(1)
		wantPartitions(t, w, 0)
		wantPartitions(t, w, 1, 1, 2, 2, 3)
		partitioner.broken = true
		if v, err := w.Write(testContext(t), text("a")...); v != fence.NotApplied || !errors.Is(err, usercode.ErrPanicked) {
			t.Errorf("%v, %v", v, err)
		}
	})
}

func TestPartitionerSeesTheUnsentRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := newTxnFixture(t, Config{Partitioner: emptiestPartitioner{}}).writer(1)
		wantPartitions(t, w, 0, 1, 2, 3, 0)
		wantPartitions(t, w, 0, 1)
	})
}

func TestOnlyConsistentRecordsWaitForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topics := map[string]topicLayout{"out": layoutOf([]txnclient.Replicas{{Leader: -1}, {Leader: 1}, {Leader: -1}, {Leader: 2}})}
		call := write{records: text("a", "b", "c")}
		s := newTxnFixture(t, Config{Partitioner: kgo.RoundRobinPartitioner()})
		w, _ := s.writer(1)
		if err := w.partition(&call, topics); err != nil || call.partitions[0].Partition != 1 || call.partitions[1].Partition != 3 {
			t.Errorf("round robin: %v, %v", call.partitions, err)
		}
		s.fence = s.newFence(Config{Partitioner: kgo.ManualPartitioner()})
		w, _ = s.writer(2)
		if err := w.partition(&call, topics); !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("manual: %v, %v", call.partitions, err)
		}
	})
}

func TestRecordLimitDependsOnTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.SeedTopics(1, "other"))
		s.opts = append(s.opts, kgo.ProducerBatchCompression(kgo.SnappyCompression()), kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
			switch topic {
			case "out":
				return 4 << 20
			case "other":
				panic("unknown topic")
			}
			return 1 << 20
		}))
		s.fence = s.newFence(Config{})
		w, _ := s.writer(1)
		value := make([]byte, 2<<20)
		wantAccepted(t, w, &kgo.Record{Topic: "out", Value: value})
		wantRefusal(t, w, &kgo.Record{Topic: "orders", Value: value}, false)
		wantRefusal(t, w, &kgo.Record{Topic: "other", Value: value}, false)
		s.fence = s.newFence(Config{MaxBatchBytes: 1 << 20})
		w, _ = s.writer(2)
		wantRefusal(t, w, &kgo.Record{Topic: "out", Value: value}, false)
	})
}
