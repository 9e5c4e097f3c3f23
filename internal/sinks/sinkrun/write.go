package sinkrun

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/ownership"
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

// startReading fails if a change blocks the partition. The Reader detects one that has occurred since the last inspection.
func (t *target) startReading(ctx context.Context) error {
	for t.change != nil {
		if err := t.accept(*t.change); err != nil {
			return fmt.Errorf("%w; %s", err, t.change.Summary().Instructions(t.Kafka.Group, t.name()))
		}
		t.reader.Accept(*t.change)
		if err := t.inspect(ctx); err != nil {
			return err
		}
	}
	return t.reader.Start(ctx)
}

// accept keeps the changes of the database from Config.Accept, because a program that accepts every change would lose or repeat records.
func (t *target) accept(c sinkpos.Change) error {
	switch c.Kind {
	case sinkpos.Missing:
		return fmt.Errorf("the database has no position for %s, although a sink has committed offset %d", t.name(), c.Stored)
	case sinkpos.OtherGroup, sinkpos.Returned:
		return errors.New(c.Summary().Cause())
	}
	if c.Kind == sinkpos.Recreated && t.Kafka.TopicPattern != "" && !t.HasAccept { // Under a pattern, it is a new topic like any other.
		const text = "the topic of %s was recreated, so the sink reads it from its first record; any records of the deleted topic from offset %d on are lost"
		t.Report(t.p.Tenure(), ownership.TroubleDataLoss, fmt.Errorf(text, t.name(), c.Stored))
		return nil
	}
	return t.Database.Accept(c)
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
