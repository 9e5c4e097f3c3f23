package sinkrun

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// Run implements partition.Target.
func (t *target) Run(stop, writing context.Context) error {
	if err := t.startReading(stop); err != nil {
		return err
	}
	t.reportedBehind = false
	defer t.copyOffsets(writing)()
	stop, release := t.running.add(stop, t)
	defer release()
	err := t.consume(stop, writing)
	if writeguard.NeedsReload(err) {
		t.audits.superseded.Notify()
	}
	return ctxutil.CauseOr(stop, err)
}

func (t *target) consume(stop, writing context.Context) error {
	for {
		records, err := t.reader.Next(stop)
		if err != nil {
			return err
		}
		if err := t.writeAll(stop, writing, records); err != nil {
			return err
		}
	}
}

// writeAll writes a batch. If that takes several steps, it returns between them when stop ends.
func (t *target) writeAll(stop, writing context.Context, records []*kgo.Record) error {
	for {
		t.loop.Writing()
		err := t.write(writing, records)
		stored, _ := t.store.Position()
		if stored == nil {
			return err
		}
		t.loop.Stored(0, stored.Summary())
		records = From(records, stored.Next)
		if err != nil || len(records) == 0 {
			return t.Limit.StoreBlock(err, stored.Rejections, func(blocked blame.Count) error {
				stored.Rejections = blocked
				return t.store.Save(writing, *stored)
			})
		}
		if stop.Err() != nil {
			return context.Cause(stop)
		}
	}
}

func (t *target) write(ctx context.Context, records []*kgo.Record) error {
	end := t.reader.Position()
	if len(records) == 0 {
		return t.save(ctx, end)
	}
	end.Rejections = blame.Count{}
	return t.store.Write(ctx, records, end)
}

// save stores a position that has passed no record, so the count of rejections stays.
func (t *target) save(ctx context.Context, to sinkpos.Position) error {
	to.Rejections = StoredRejections(t.store)
	return t.store.Save(ctx, to)
}

// From returns the records at and after an offset.
func From(records []*kgo.Record, offset int64) []*kgo.Record {
	for len(records) > 0 && records[0].Offset < offset {
		records = records[1:]
	}
	return records
}

// copyOffsets copies the stored offset to the consumer group, for lag monitoring and to detect a lost position:
// every second, and a last time in stop.
func (t *target) copyOffsets(ctx context.Context) (stop func()) {
	committed := t.control.StartMark() // An offset without a mark is replaced, or it would look like a reset after a crash.
	ctx, abandon := context.WithCancel(ctx)
	finish := partition.Repeat(ctx, nil, func(bool) {
		stored := t.loop.Position(0)
		if stored == committed {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, t.loop.StepTimeout())
		defer cancel()
		if t.control.CommitMark(ctx, stored) == nil {
			committed = stored
		}
	})
	return func() {
		defer abandon()
		limit := time.AfterFunc(2*partition.MinRequestTimeout, abandon) // For the running commit and the last one.
		defer limit.Stop()
		finish()
	}
}
