package kclient

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

// Producer has the producer options that a user has set. A field is zero if its option is not set.
type Producer struct {
	Topic       string
	Partitioner kgo.Partitioner
	Compressor  kgo.Compressor
	BatchLimits *BatchLimits
}

// CompressByDefault makes kgo's default compression explicit, so that ProducerOf finds it. The user's options override it.
func CompressByDefault(users []kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{kgo.ProducerBatchCompression(kgo.SnappyCompression())}, users)
}

// ProducerOf reads options that [CheckOptions] has accepted. It leaves out kgo's defaults.
func ProducerOf(users []kgo.Opt) (p Producer) {
	settings, err := SettingsOf(users)
	if err != nil {
		return p
	}
	probe, err := newProbe(users...)
	if err != nil {
		return p
	}
	p.Topic, _ = settings.OptValue(kgo.DefaultProduceTopic).(string)
	if sets(kgo.RecordPartitioner)(probe) {
		p.Partitioner, _ = settings.OptValue(kgo.RecordPartitioner).(kgo.Partitioner)
	}
	if sets(kgo.ProducerBatchCompression, kgo.WithCompressor)(probe) {
		p.Compressor, _ = settings.OptValue(kgo.WithCompressor).(kgo.Compressor) // kgo makes one from the codecs.
	}
	if sets(kgo.ProducerBatchMaxBytes)(probe) {
		limitOf, _ := settings.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)
		p.BatchLimits = &BatchLimits{limitOf: limitOf, byTopic: map[string]int{}}
	}
	return p
}

// BatchLimits calls the function of kgo.ProducerBatchMaxBytesFn once for each topic, and never concurrently.
type BatchLimits struct {
	mu      sync.Mutex
	limitOf func(topic string) int32
	byTopic map[string]int
}

// Of returns a topic's limit. It returns 0 if l is nil, or if the function panics.
func (l *BatchLimits) Of(topic string) int {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.byTopic[topic]; !known {
		_ = usercode.Recover(func() error {
			l.byTopic[topic] = int(l.limitOf(topic))
			return nil
		})
	}
	return l.byTopic[topic]
}
