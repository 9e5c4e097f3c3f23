//go:build linux

package kafka_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// A broker sends no response, and so no batch, that exceeds ten seconds of a consumer's quota.
func TestRestoreUnderQuota(t *testing.T) {
	const keys, valueBytes, rate = 3000, 1000, 60_000
	b := newQuotaBed(t, 1)
	cfg := kafka.WorkerConfig{Config: b.cfg, StateTopic: unique("state")}
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		kafka.StateOf(ctx).Put(fmt.Append(nil, r.Offset), b.record("", valueBytes).Value)
		return nil, nil
	}
	process := func(records int) {
		var input []*kgo.Record
		for range records {
			input = append(input, &kgo.Record{Topic: b.topic()})
		}
		testutil.Must(t, b.client(t).ProduceSync(minute(t), input...).FirstErr())
		w, err := kafka.NewWorker(minute(t), cfg, b.opts...)
		testutil.Must(t, err)
		defer w.Close(t.Context())
		testutil.Until(t, 3*time.Minute, "the input is committed", func() bool {
			offsets, _ := b.admin.FetchOffsets(t.Context(), cfg.Group)
			return offsets[b.topic()][0].At > input[records-1].Offset
		})
	}
	process(keys)
	b.setRate(t, "consumer_byte_rate", rate)
	began := time.Now()
	process(1)
	testutil.Figure(t, "%d bytes were restored in %.0f s under a quota of %d bytes a second", keys*valueBytes, time.Since(began).Seconds(), rate)
}
