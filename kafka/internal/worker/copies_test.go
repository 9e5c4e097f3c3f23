package worker_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// prefixStripper is a kgo hook that removes the first byte of each value, and changes the offset.
type prefixStripper struct{}

func (prefixStripper) OnFetchRecordUnbuffered(r *kgo.Record, _ bool) {
	r.Value = r.Value[1:]
	r.Offset += 1000
}

func TestWorkGetsOriginalRecordsAfterAFailure(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 20)
		var attempts atomic.Int32
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					records, err := p.Next(ctx)
					if err != nil {
						return err
					}
					last := records[len(records)-1]
					var output []*kgo.Record
					for _, r := range records {
						r.Value = append([]byte("0/"), r.Value[1:]...)
						output = append(output, &kgo.Record{Topic: "out", Value: r.Value})
						r.Topic, r.Offset = "other", 0
					}
					slices.Reverse(records)
					if attempts.Add(1) <= 3 {
						return errors.New("failed")
					}
					if _, err := p.CommitWith(ctx, last, output...); err != nil {
						return err
					}
				}
			}
		}, kgo.WithHooks(prefixStripper{}))
		w.untilCommitted(1, 20)
		w.wantCopies("out", offsetsBelow(20)...)
	})
}

// recordEraser is a hook that clears the record of each RecordError.
type recordEraser struct{}

func (recordEraser) OnTrouble(e ownership.TroubleEvent) {
	if failed, ok := errors.AsType[*kafka.RecordError](e.Err); ok {
		*failed.Record = kgo.Record{}
	}
}

func TestHookMayChangeTheRecordOfAnError(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 20)
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset%5 == 4 {
				return nil, kafka.ErrBadRecord
			}
			return forward(ctx, r)
		}, func(c *kafka.WorkerConfig) { c.Hooks = append(c.Hooks, recordEraser{}) })
		w.untilCommitted(1, 20)
		w.wantCopies("out", offsetsBelow(20, 4, 9, 14, 19)...)
		w.wantCopies("dead", 4, 9, 14, 19)
	})
}
