package sinkrun

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/kafka"
)

// requestTimeout bounds a request to Kafka that is not part of reading records.
const requestTimeout = 5 * time.Second

// consumer is one call of the worker's Work.
type consumer struct {
	*Sink
	p       *kafka.Partition
	control sinkctl.Partition
	owner   *sinkctl.Owner
	store   Store
	reader  *sinkpos.Reader
}

// work writes one partition while it is owned. After an error the worker calls it again, and it restarts from the stored
// position. That takeover also settles a write whose outcome was unknown.
func (s *Sink) work(ctx context.Context, p *kafka.Partition) error {
	c := &consumer{Sink: s, p: p, control: p.SinkControl(), owner: p.SinkControl().Owner()}
	c.owner.SetKind(sinkctl.Kind{Keyed: s.Keyed})
	defer c.owner.Closed()
	draining, stop := c.owner.DrainContext(ctx)
	defer stop()
	defer c.monitor(draining)()
	err := c.consume(ctx)
	switch {
	case ctx.Err() != nil:
		c.owner.Stopped()
	case !errors.Is(err, sinkctl.ErrRestart):
		c.owner.Failed(err, blame.Describe(err, s.Describe(err)))
	}
	return err
}

func (c *consumer) consume(ctx context.Context) error {
	requested, err := c.open(ctx)
	if err != nil {
		return err
	}
	reading, stop := c.owner.UntilRequested(ctx, requested)
	defer stop()
	writing, release := c.owner.WriteContext(reading)
	defer release()
	for {
		c.owner.Waiting()
		c.endOutage()
		records, err := c.reader.Next(reading)
		if err == nil {
			err = c.writeAll(reading, writing, records)
		} else if context.Cause(reading) == sinkctl.ErrRestart {
			return sinkctl.ErrRestart
		}
		if err != nil {
			return err
		}
	}
}

// writeAll writes a batch. If that takes several steps, it stops between them when reading ends.
func (c *consumer) writeAll(reading, writing context.Context, records []*kgo.Record) error {
	for {
		c.owner.Working()
		err := c.write(writing, records)
		stored, _ := c.store.Position()
		if stored == nil {
			return err
		}
		c.owner.MoveTo(stored.Summary())
		records = From(records, stored.Next)
		switch {
		case len(records) == 0:
			return err
		case err != nil:
			c.owner.SetNextRecord(records[0].Offset)
			return err
		case reading.Err() != nil:
			return context.Cause(reading)
		}
		c.endOutage()
	}
}

// From returns the records at and after an offset.
func From(records []*kgo.Record, offset int64) []*kgo.Record {
	for len(records) > 0 && records[0].Offset < offset {
		records = records[1:]
	}
	return records
}

func (c *consumer) write(ctx context.Context, records []*kgo.Record) error {
	end := c.reader.Position()
	if len(records) == 0 {
		return c.save(ctx, end)
	}
	end.Rejections = blame.Count{}
	err := c.store.Write(ctx, records, end)
	stored, _ := c.store.Position()
	if stored == nil {
		return err
	}
	return c.rejecter().StoreBlock(err, stored.Rejections, func(blocked blame.Count) error {
		stored.Rejections = blocked
		return c.store.Save(ctx, *stored)
	})
}

// save stores a position that has passed no record, so the count of rejections stays.
func (c *consumer) save(ctx context.Context, to sinkpos.Position) error {
	to.Rejections = StoredRejections(c.store)
	return c.store.Save(ctx, to)
}
