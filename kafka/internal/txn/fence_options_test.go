package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestFenceUsesTheClientsProducerOptions(t *testing.T) {
	const none, gzip, snappy = 0, 1, 2
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.SnappyCompression())}
	own := Config{Partitioner: kgo.StickyKeyPartitioner(nil), Compression: []kgo.CompressionCodec{kgo.GzipCompression()}}
	hashed := int32(kgo.StickyKeyPartitioner(nil).ForTopic("out").Partition(&kgo.Record{Key: []byte("k")}, 4))
	manual := (hashed + 1) % 4
	for name, c := range map[string]struct {
		options   []kgo.Opt
		cfg       Config
		partition int32
		codec     uint8
	}{
		"defaults":         {nil, Config{}, hashed, none},
		"options":          {options, Config{}, manual, snappy},
		"config overrides": {options, own, hashed, gzip},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, s *txnFixture) {
				reader, err := kgo.NewClient(append(s.opts, kgo.ConsumeTopics("out"))...)
				testutil.Must(t, err)
				defer reader.Close()
				s.opts = append(s.opts, c.options...)
				s.fence = s.newFence(c.cfg)
				w, _ := s.writer(1)
				wantAccepted(t, w, &kgo.Record{Topic: "out", Partition: manual, Key: []byte("k"), Value: make([]byte, 1000)})
				r := reader.PollRecords(s.ctx(), 1).Records()[0]
				if codec := r.Attrs.CompressionType(); r.Partition != c.partition || codec != c.codec {
					t.Errorf("got partition %d and codec %d, want %d and %d", r.Partition, codec, c.partition, c.codec)
				}
			})
		})
	}
}

func TestFenceUsesTheClientsDefaultTopic(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		s.opts = append(s.opts, kgo.DefaultProduceTopic("out"))
		s.fence = s.newFence(Config{})
		w, _ := s.writer(1)
		wantAccepted(t, w, &kgo.Record{Value: []byte("default")})
		wantAccepted(t, w, &kgo.Record{Topic: "orders", Value: []byte("named")})
		if got := s.committed("out"); len(got) != 1 || got["default"] != 1 {
			t.Errorf("the default topic has %v", got)
		}
	})
}

func TestClientsBatchSizeOnlyRaisesTheLimit(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		base := s.opts
		for option, want := range map[int32]int{16 << 10: defaultMaxBatchBytes, 4 << 20: 4 << 20} {
			s.opts = append(base, kgo.ProducerBatchMaxBytes(option))
			if got := s.newFence(Config{}).cfg.MaxBatchBytes; got != want {
				t.Errorf("option %d: the limit is %d, want %d", option, got, want)
			}
		}
	})
}
