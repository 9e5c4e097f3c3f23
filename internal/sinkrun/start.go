package sinkrun

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/partition"
	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/kafka"
)

// startRule applies kgo.ConsumeStartOffset only to the partitions that a topic had when the sink first read it. A partition
// that appears later starts at its first record, or "the end of the log" would skip what was produced to it meanwhile.
//
// The claims log remembers the first topic, so that the rule also holds for partitions that are added while no sink runs:
//
//	hint/sink-topic/<topic>   {"v":1,"topic_id":"1f…","partitions":12}
type startRule struct {
	offset kgo.Offset
	turn   ctxutil.Mutex // Otherwise all partitions would store the first topic at once.
}

const (
	firstTopicScope   = "sink-topic"
	firstTopicVersion = 1
	firstTopicTTL     = 100 * 365 * 24 * time.Hour
)

type firstTopic struct {
	Version    int    `json:"v"`
	ID         string `json:"topic_id"`
	Partitions int    `json:"partitions"`
}

var logStart = kgo.NewOffset().AtStart()

// configuredStart leaves invalid options to the worker, which explains them.
func configuredStart(opts []kgo.Opt) kgo.Offset {
	// Without the user's hooks, this client is not mistaken for one that consumes. It never connects.
	consumerOpts := slices.DeleteFunc(slices.Clone(opts), func(o kgo.Opt) bool {
		_, ok := o.(kgo.ConsumerOpt)
		return !ok
	})
	// kgo would refuse a large fetch size without the user's kgo.BrokerMaxReadBytes.
	cl, err := kgo.NewClient(append(consumerOpts, kgo.FetchMaxBytes(1), kgo.DisableClientMetrics())...)
	if err != nil {
		return logStart
	}
	defer cl.Close()
	offset, _ := cl.OptValue(kgo.ConsumeStartOffset).(kgo.Offset)
	if offset == kgo.NoResetOffset() { // kgo documents it as the start of the log, but encodes it as the end
		return logStart
	}
	return offset
}

// resolve is sinkpos.Tracker.Start.
func (r *startRule) resolve(ctx context.Context, p *kafka.Partition, added bool) (int64, error) {
	first, err := r.firstTopic(ctx, p)
	if err != nil {
		return 0, err
	}
	if added || first.ID != sinkpos.FormatID(p.TopicID()) || int(p.ID()) >= first.Partitions {
		return p.SinkControl().Resolve(ctx, logStart)
	}
	return p.SinkControl().Resolve(ctx, r.offset)
}

// firstTopic returns the topic as the sink first saw it, and stores the current one if there is none. A sink that always
// starts at the start of the log needs none.
func (r *startRule) firstTopic(ctx context.Context, p *kafka.Partition) (first firstTopic, _ error) {
	if r.offset == logStart {
		return firstTopic{}, nil
	}
	if err := r.turn.Lock(ctx); err != nil {
		return firstTopic{}, err
	}
	defer r.turn.Unlock()
	stored, err := loadFirstTopic(ctx, p)
	if err != nil {
		return firstTopic{}, fmt.Errorf("recording the partition count for kgo.ConsumeStartOffset: %w", err)
	}
	if json.Unmarshal([]byte(stored), &first) != nil || first.Version != firstTopicVersion {
		return firstTopic{}, nil // every partition then starts at its first record
	}
	return first, nil
}

func loadFirstTopic(ctx context.Context, p *kafka.Partition) (string, error) {
	control := p.SinkControl()
	if stored := control.Hint(firstTopicScope, p.Topic()); stored != "" {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, partition.MinRequestTimeout)
	defer cancel()
	// A sink that ran without this record has left group offsets. They are read first: if they come from a process that is
	// starting beside this one, its record is in the log by then.
	started, err := control.StartedPartitions(ctx)
	if err != nil {
		return "", err
	}
	if err := control.Sync(ctx); err != nil {
		return "", err
	}
	if stored := control.Hint(firstTopicScope, p.Topic()); stored != "" {
		return stored, nil
	}
	log, err := p.Log(ctx)
	if err != nil {
		return "", err
	}
	first := firstTopic{Version: firstTopicVersion, ID: sinkpos.FormatID(log.TopicID), Partitions: cmp.Or(started, log.Partitions)}
	value, _ := json.Marshal(first) // strings and numbers always encode
	return string(value), control.PutHint(ctx, hint.Hint{Scope: firstTopicScope, Key: p.Topic(), Value: string(value), TTL: firstTopicTTL})
}
