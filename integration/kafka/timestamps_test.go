//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testutil"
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
