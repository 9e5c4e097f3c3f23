package sink

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
)

const (
	// keyedBatch is the largest batch of the keyed layout, in every release.
	keyedBatch = 500
	// sealPrefix marks the stored source of a partition that has moved. Sinks without a journal refuse such a source.
	sealPrefix = "moved to the journal (format 1): "
	// sealDelay covers the skew between servers, so that the journal's first timestamps exceed the table's last ones.
	sealDelay = time.Second
)

var errSealed = errors.New("the partition has moved to the journal; restarting there")

func (p position) isSealed() bool { return strings.HasPrefix(orZero(p.source), sealPrefix) }

// migration moves each Kafka partition from a table layout to the journal, while old processes may still run.
//
//  1. Catch up in the old layout. A keyed owner that crashed or is frozen may have written, or may still write, part of one
//     batch beyond the stored position. Writing those records again fences their keys and skips the duplicates.
//  2. Seal the old position, so that no process continues from it.
//  3. Copy the sealed position to the journal.
type migration struct {
	journalLayout
	from layout
}

func (m migration) takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error) {
	journal, write, err := m.journalLayout.takeOver(ctx, p)
	if err != nil || journal.position().next != nil {
		return journal, write, err
	}
	old, writeOld, err := m.from.takeOver(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	if old.position().isSealed() {
		if foreign, err := m.isSealOfAnotherGroup(ctx, p); foreign || err != nil {
			return journal, write, err
		}
	} else {
		c := &catchUp{store: old, writeOld: writeOld}
		if m.s.cfg.Key != nil && old.position().next != nil {
			log, err := p.Log(ctx)
			if err != nil {
				return nil, nil, err
			}
			c.records, c.logEnd = keyedBatch, log.End
		}
		if err := c.sealIfDone(ctx); !errors.Is(err, errSealed) {
			return c, c.write, err
		}
	}
	if err := retry.Sleep(ctx, sealDelay); err != nil {
		return nil, nil, err
	}
	sealed := old.position()
	return journal, write, journal.commit(ctx, at(strings.TrimPrefix(*sealed.source, sealPrefix), orZero(sealed.next)))
}

// isSealOfAnotherGroup reports whether the partition may have moved under a former name of the group. That group's journal then has a
// later position than the seal.
func (m migration) isSealOfAnotherGroup(ctx context.Context, p *kafka.Partition) (bool, error) {
	if p.Start() >= 0 && !access.Of(p).SinkControl().StartIsForeign() { // This group has consumed the partition.
		return false, nil
	}
	positions, err := m.s.List(ctx, func(name string) bool { return strings.HasSuffix(name, "/"+p.Tenure().Resource()) })
	return len(positions) > 0, err
}

func (m migration) read(ctx context.Context, topic string, partition int32) (position, error) {
	stored, err := m.journalLayout.read(ctx, topic, partition)
	if stored.next == nil && err == nil {
		stored, err = m.from.read(ctx, topic, partition)
	}
	if stored.source != nil {
		stored.source = new(strings.TrimPrefix(*stored.source, sealPrefix))
	}
	return stored, err
}

// catchUp writes in the old layout until it has passed a number of records or the end of the log.
type catchUp struct {
	store
	writeOld writeFunc
	records  int
	logEnd   int64
}

func (c *catchUp) write(ctx context.Context, records []*kgo.Record, end position) error {
	if err := c.writeOld(ctx, records, end); err != nil && err != errBatchTime {
		return err
	}
	c.records -= len(records) - len(sinkrun.From(records, orZero(c.position().next)))
	return c.sealIfDone(ctx)
}

func (c *catchUp) commit(ctx context.Context, to position, stmts ...cassandra.Statement) error {
	if err := c.store.commit(ctx, to, stmts...); err != nil {
		return err
	}
	return c.sealIfDone(ctx)
}

// sealIfDone returns errSealed when it has sealed the position.
func (c *catchUp) sealIfDone(ctx context.Context) error {
	stored := c.position()
	if stored.next == nil || c.records > 0 && *stored.next < c.logEnd {
		return nil
	}
	if err := c.store.commit(ctx, at(sealPrefix+orZero(stored.source), *stored.next)); err != nil {
		return err
	}
	return errSealed
}
