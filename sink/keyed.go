package sink

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// keyedLayout gives each key its own partition of the table, with its own position. Records arrive in order, so a record
// before a key's position is a duplicate. The position in OffsetTable says where to resume, and advances only when all
// earlier records are written.
type keyedLayout struct{ data, offsets *table }

func (l keyedLayout) offsetKey(topic string, partition int32) []any {
	return []any{l.data.s.cfg.Table.Table, topic, partition}
}

func (l keyedLayout) takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error) {
	offsets, err := l.offsets.takeOver(ctx, p.Tenure(), l.offsetKey(p.Topic(), p.ID()))
	w := &keyedWriter{s: l.data.s, data: l.data, offsets: offsets, tenure: p.Tenure(), cache: map[string]*applier{}}
	return offsets, w.write, err
}

func (l keyedLayout) storedSource(ctx context.Context, topic string, partition int32) (string, error) {
	return l.offsets.readSource(ctx, l.offsetKey(topic, partition))
}

func (l keyedLayout) check(ctx context.Context) (cassandra.Report, error) {
	return l.data.fence.Check(ctx)
}

// keyedWriter writes one Kafka partition.
type keyedWriter struct {
	s       *runner
	data    *table
	offsets store
	tenure  *ownership.Tenure
	cache   map[string]*applier // by encoded key
}

// keyGroup holds the records of a batch that have one key.
type keyGroup struct {
	encoded string
	key     []any
	records []*kgo.Record
	applier *applier // nil until the key is taken over
}

func (w *keyedWriter) write(ctx context.Context, records []*kgo.Record, end position) error {
	batchEnd, err := end.decode()
	if err != nil {
		return err
	}
	for len(records) > 0 {
		groups, n, cause := w.groupByKey(records)
		if err := w.writeGroups(ctx, groups, batchEnd.Short()); err != nil {
			return err
		}
		if cause == nil {
			break
		}
		if err := w.s.reject(w.tenure, records[n], cause, refuseStatements); err != nil {
			return err
		}
		records = records[n+1:]
	}
	return w.offsets.commit(ctx, end)
}

// refuseStatements takes the place of the commit for a rejected record that has no partition to write to.
func refuseStatements(stmts []cassandra.Statement) error {
	if len(stmts) == 0 {
		return nil
	}
	return ownership.Invalid("the number of statements from Reject", len(stmts), "must be 0 for a record without a valid key",
		"return none, or make Config.Key return a dead-letter key for each Kafka partition")
}

// groupByKey groups the first n records. The error is that of the next record's key.
func (w *keyedWriter) groupByKey(records []*kgo.Record) (groups []*keyGroup, n int, err error) {
	byKey := map[string]*keyGroup{}
	err = usercode.Call(func() error {
		for ; n < len(records); n++ {
			key := w.s.cfg.Key(records[n])
			if key == nil {
				continue
			}
			// Different Go values, such as two pointers, can name one partition. In separate groups their records would
			// race, and the earlier one would count as a duplicate.
			encoded, err := w.data.fence.PartitionKey(key...)
			if err != nil {
				return err
			}
			g := byKey[string(encoded)]
			if g == nil {
				g = &keyGroup{encoded: string(encoded), key: key, applier: w.cache[string(encoded)]}
				byKey[g.encoded], groups = g, append(groups, g)
			}
			g.records = append(g.records, records[n])
		}
		return nil
	})
	return groups, n, err
}

func (w *keyedWriter) writeGroups(ctx context.Context, groups []*keyGroup, end sinkpos.Position) error {
	err := forEachKey(groups, func(g *keyGroup) error { return w.writeGroup(ctx, g, end) })
	for _, g := range groups {
		w.cache[g.encoded] = g.applier
	}
	evictKeys(w.cache)
	return err
}

// writeGroup takes the key over if necessary, skips duplicates and writes the remaining records.
func (w *keyedWriter) writeGroup(ctx context.Context, g *keyGroup, end sinkpos.Position) error {
	if g.applier == nil {
		to, err := w.data.takeOver(ctx, w.tenure, g.key)
		if causedByRecord(err) { // the server refuses the key
			return w.rejectAll(g.records, err)
		} else if err != nil {
			return err
		}
		g.applier = w.s.newApplier(to, w.tenure, g.key)
	}
	written, err := keyPosition(g.applier.store, end.Source)
	if err != nil {
		return err
	}
	records := g.records
	// After a crash a key can be ahead of its Kafka partition's position. Only the key shows a truncation between the two.
	for len(records) > 0 && records[0].Offset < written.Next && !written.Replaced(records[0]) {
		records = records[1:]
		e := fence.VerdictEvent{Stamp: fence.StampOf(w.tenure), Verdict: fence.Duplicate}
		ownership.Each(w.s.cfg.Table.Hooks, func(h fence.HookVerdict) { h.OnVerdict(e) })
	}
	return g.applier.write(ctx, records, encodePosition(end.Before(g.records[len(g.records)-1].Offset+1)))
}

func (w *keyedWriter) rejectAll(records []*kgo.Record, cause error) error {
	for _, r := range records {
		if err := w.s.reject(w.tenure, r, cause, refuseStatements); err != nil {
			return err
		}
	}
	return nil
}

// keyPosition returns the position in a source below which a key's records are duplicates.
func keyPosition(key store, is sinkpos.Source) (none sinkpos.Position, _ error) {
	if key.position().next == nil {
		return none, nil
	}
	was, err := key.position().decode()
	switch {
	case err != nil:
		return none, fmt.Errorf("%v: %w", key, err)
	case was.TopicID != is.TopicID && was.Topic == is.Topic: // the topic was recreated
		return none, nil
	case was.SamePartition(is):
		for _, end := range is.Truncations[min(len(was.Truncations), len(is.Truncations)):] {
			was.Next = min(was.Next, end)
		}
		return was, nil
	case was.TopicID == is.TopicID && was.Partitions < is.Partitions: // the key has moved to this partition
		return none, nil
	}
	return none, fmt.Errorf("%v belongs to %q, not to %s; all records of a key must be in one Kafka partition", key, was.Source, is)
}
