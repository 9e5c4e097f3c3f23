//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// The output topic refuses timestamps that are older than a few seconds, and is unreachable for longer than that.
func TestOutageExpiresNoTimestampIntoADeadLetter(t *testing.T) {
	for name, test := range map[string]struct {
		timestamp func(input *kgo.Record) time.Time
		blocks    bool // Only a higher limit lets the output pass.
	}{
		"none":         {func(*kgo.Record) time.Time { return time.Time{} }, false},
		"current time": {func(*kgo.Record) time.Time { return time.Now() }, false},
		"input's":      {func(r *kgo.Record) time.Time { return r.Timestamp }, true},
		"event's":      {func(r *kgo.Record) time.Time { return r.Timestamp.Add(-time.Second) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			const inputs, limit, setting = 5, 5 * time.Second, "message.timestamp.before.max.ms"
			x := newBehind(t, *newBed(t, 1))
			t.Parallel()
			out, dead := unique("out"), unique("dead")
			x.createTopic(t, out, 1, 1, map[string]*string{setting: new(fmt.Sprint(limit.Milliseconds()))})
			x.createTopic(t, dead, 1, 1, nil)
			outage := x.net.Add(faultproxy.Rule{Ops: "Produce", Table: out, Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1})
			refusals := &timestampRefusals{}
			cfg := kafka.WorkerConfig{Config: x.cfg, DeadLetterTopic: dead, Handle: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				return []*kgo.Record{{Topic: out, Value: r.Value, Timestamp: test.timestamp(r)}}, nil
			}}
			cfg.Timing.RequestTimeout = 2 * time.Second
			cfg.Hooks = ownership.Hooks{refusals}
			w, err := kafka.NewWorker(minute(t), cfg, append(slices.Clone(x.opts), kgo.Dialer(x.net.DialContext))...)
			testutil.Must(t, err)
			defer w.Close(t.Context())
			var records []*kgo.Record
			for i := range inputs {
				records = append(records, &kgo.Record{Topic: x.topic(), Value: fmt.Append(nil, i)})
			}
			testutil.Must(t, x.client(t).ProduceSync(minute(t), records...).FirstErr())

			_, err = outage.Next(minute(t))
			testutil.Must(t, err)
			time.Sleep(limit + time.Second)
			outage.Remove()
			if test.blocks {
				testutil.Until(t, time.Minute, "the log names the setting for several attempts", func() bool { return refusals.count(setting) >= 3 })
				_, err := x.admin.AlterTopicConfigs(minute(t), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: setting}}, out)
				testutil.Must(t, err)
			}
			testutil.Until(t, 2*time.Minute, "all inputs are committed", func() bool {
				offsets, _ := x.admin.FetchOffsets(minute(t), x.cfg.Group)
				return offsets[x.topic()][0].At == inputs
			})
			if letters := x.decided(t, dead, 0); len(letters) > 0 {
				t.Errorf("the dead letters are %v", letters)
			}
			outputs := x.decided(t, out, 0)
			for _, r := range records {
				if outputs[string(r.Value)] != 1 {
					t.Errorf("the output has %d copies of %s", outputs[string(r.Value)], r.Value)
				}
			}
		})
	}
}

// timestampRefusals is a hook that keeps the reports of INVALID_TIMESTAMP.
type timestampRefusals struct {
	mu    sync.Mutex
	texts []string
}

func (r *timestampRefusals) OnTrouble(e ownership.TroubleEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(e.Err, kerr.InvalidTimestamp) {
		r.texts = append(r.texts, e.Err.Error())
	}
}

func (r *timestampRefusals) count(text string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Count(strings.Join(r.texts, "\n"), text)
}

// weekLimit is a Worker that forwards its input to a topic which refuses records older than a week. So does its dead-letter topic.
type weekLimit struct {
	*bed
	t         *testing.T
	out, dead string
	refusals  timestampRefusals
	lags      atomic.Int32
	sent      int64
}

func newWeekLimit(t *testing.T) *weekLimit {
	x := &weekLimit{bed: newBed(t, 1), t: t, out: unique("out"), dead: unique("dead")}
	t.Parallel()
	limit := map[string]*string{"message.timestamp.before.max.ms": new(fmt.Sprint((7 * day).Milliseconds()))}
	x.createTopic(t, x.out, 1, 1, limit)
	x.createTopic(t, x.dead, 1, 1, limit)
	keep := []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}
	_, err := x.admin.AlterTopicConfigs(minute(t), keep, x.topic())
	testutil.Must(t, err)
	return x
}

const day = 24 * time.Hour

func (x *weekLimit) OnLag(ownership.LagEvent) { x.lags.Add(1) }

func (x *weekLimit) start() {
	cfg := kafka.WorkerConfig{Config: x.cfg, DeadLetterTopic: x.dead, Handle: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		r.Topic = x.out
		return []*kgo.Record{r}, nil
	}}
	cfg.Hooks = ownership.Hooks{&x.refusals, x}
	w, err := kafka.NewWorker(minute(x.t), cfg, x.opts...)
	testutil.Must(x.t, err)
	x.t.Cleanup(func() { _ = w.Close(context.Background()) })
}

// send writes a record for each timestamp. Its value is its offset.
func (x *weekLimit) send(timestamps ...time.Time) {
	var records []*kgo.Record
	for _, timestamp := range timestamps {
		records = append(records, &kgo.Record{Topic: x.topic(), Value: fmt.Append(nil, x.sent), Timestamp: timestamp})
		x.sent++
	}
	testutil.Must(x.t, x.client(x.t).ProduceSync(minute(x.t), records...).FirstErr())
}

func (x *weekLimit) wantDeadLetters(offsets ...string) {
	x.t.Helper()
	testutil.Until(x.t, time.Minute, "all inputs are committed", func() bool {
		committed, _ := x.admin.FetchOffsets(minute(x.t), x.cfg.Group)
		return committed[x.topic()][0].At == x.sent
	})
	letters := slices.Sorted(maps.Keys(x.decided(x.t, x.dead, 0)))
	outputs := x.decided(x.t, x.out, 0)
	if !slices.Equal(letters, offsets) || len(outputs) != int(x.sent)-len(offsets) {
		x.t.Errorf("the dead letters are %v, want %v; the outputs are %v", letters, offsets, outputs)
	}
}

func TestTimestampThatWasRefusedFromTheStartMakesADeadLetter(t *testing.T) {
	now := time.Now()
	zero, inSeconds, old := time.UnixMilli(0), time.UnixMilli(now.Unix()), now.Add(-8*day)
	for name, test := range map[string]struct {
		timestamps []time.Time
		letters    []string
	}{
		"zero":                {[]time.Time{now, zero, now}, []string{"1"}},
		"first records":       {[]time.Time{zero, inSeconds, now}, []string{"0", "1"}},
		"after a later one":   {[]time.Time{now, old, old, now}, []string{"1", "2"}},
		"old, but acceptable": {[]time.Time{now, now.Add(-6 * day), now}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			x := newWeekLimit(t)
			x.send(test.timestamps...)
			x.start()
			x.wantDeadLetters(test.letters...)
		})
	}
	t.Run("on an idle partition", func(t *testing.T) {
		x := newWeekLimit(t)
		x.start()
		testutil.Until(t, time.Minute, "the worker has seen the end of the log", func() bool { return x.lags.Load() > 0 })
		x.send(old, now)
		x.wantDeadLetters("0")
	})
}

// The timestamps are those of a Worker that was down for eight days.
func TestBacklogWithExpiredTimestampsMakesNoDeadLetter(t *testing.T) {
	testutil.FullOnly(t)
	now := time.Now()
	for name, timestamps := range map[string][]time.Time{
		"in order":                {now.Add(-8 * day), now},
		"slightly out of order":   {now.Add(-8 * day), now.Add(-9 * day), now},
		"after a fast clock":      {now.Add(-day + 50*time.Minute), now.Add(-8 * day), now},
		"after one in the future": {now.Add(50 * time.Minute), now.Add(-8 * day), now},
	} {
		t.Run(name, func(t *testing.T) {
			const setting = "message.timestamp.before.max.ms"
			x := newWeekLimit(t)
			x.send(timestamps...)
			x.start()
			testutil.Until(t, time.Minute, "several attempts have failed, and the end of the log was listed", func() bool {
				return x.refusals.count(setting) >= 3 && x.lags.Load() > 0
			})
			seen := x.refusals.count(setting)
			testutil.Until(t, time.Minute, "two more have failed", func() bool { return x.refusals.count(setting) >= seen+2 })
			_, err := x.admin.AlterTopicConfigs(minute(t), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: setting}}, x.out)
			testutil.Must(t, err)
			x.wantDeadLetters()
		})
	}
}
