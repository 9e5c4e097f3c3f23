//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

// The starts are a few milliseconds apart, so that some meet a topic that not every broker knows yet.
func TestWorkersCreateTheirClaimsTopicTogether(t *testing.T) {
	b := newBed(t, 4)
	cfg := kafka.WorkerConfig{Config: b.cfg, Handle: func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }}
	cfg.Group = unique("first")
	ctx := minute(t)
	var all sync.WaitGroup
	for i := range 8 {
		cfg := cfg
		cfg.Owner = fmt.Sprint("replica-", i)
		all.Go(func() {
			worker, err := kafka.NewWorker(ctx, cfg, b.opts...)
			if err := errors.Join(err, worker.Close(ctx)); err != nil {
				t.Errorf("%s: %v", cfg.Owner, err)
			}
		})
		time.Sleep(30 * time.Millisecond)
	}
	all.Wait()
}
