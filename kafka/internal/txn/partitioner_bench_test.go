package txn

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

func BenchmarkPartition(b *testing.B) {
	for name, partitioner := range map[string]kgo.Partitioner{
		"default": nil,
		"sticky":  kgo.StickyKeyPartitioner(nil),
		"uniform": kgo.UniformBytesPartitioner(64<<10, true, true, nil),
	} {
		b.Run(name, func(b *testing.B) {
			w := &Writer{f: &Fence{cfg: Config{Partitioner: partitioner}.withDefaults(0)}, partitioners: map[string]kgo.TopicPartitioner{}}
			w.f.partitioners = map[string]*userPartitioner{}
			w.f.producers = new(Producers)
			var call write
			for i := range 1000 {
				call.records = append(call.records, &kgo.Record{Topic: "out", Key: fmt.Append(nil, "account-", i)})
			}
			replicas := make([]txnclient.Replicas, 120)
			for b.Loop() {
				_ = w.partition(&call, map[string]topicLayout{"out": layoutOf(replicas)})
			}
		})
	}
}
