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
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func TestJobUnderQuotaFinishesInItsFirstAttempt(t *testing.T) {
	b := newQuotaBed(t, 1)
	b.setQuota(t, 100_000)
	own, err := kafka.New(minute(t), b.cfg, b.opts...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	f, err := kafka.NewFence(minute(t), own, kafka.FenceConfig{})
	testutil.Must(t, err)
	defer f.Close()
	var records []*kgo.Record
	for i := range 5000 {
		records = append(records, b.record(fmt.Sprint(i), 1000))
	}
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	run := func(ctx context.Context, tenure *ownership.Tenure, _ time.Time) error {
		defer stop()
		began := time.Now()
		w, err := f.TakeOver(ctx, tenure)
		if err == nil {
			_, err = w.Write(ctx, records...)
		}
		testutil.Figure(t, "the write has returned %v after %.0f s", err, time.Since(began).Seconds())
		return err
	}
	err = schedule.Run(ctx, own, schedule.Job{Name: b.slot(0), Schedule: schedule.Every(time.Second), Run: run})
	if committed, _ := b.readOutput(t, kgo.ReadCommitted()); committed != len(records) {
		t.Errorf("%d records are committed; Run has returned %v", committed, err)
	}
}
