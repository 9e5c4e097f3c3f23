package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// keyedLayout gives each key its own partition of the table, with its own position. Records arrive in order, so a record
// before a key's position is a duplicate. The position in tenure_offset says where to resume, and advances only when all
// earlier records are written.
//
// Duplicates are found by offsets instead of operation ids. Offsets need no extra rows and no retention, and they
// identify a duplicate before the user's function runs.
type keyedLayout struct{ data, offsets *table }

func (l keyedLayout) offsetKey(topic string, partition int32) []any {
	return []any{l.data.s.cfg.Table.Table, topic, partition}
}

func (l keyedLayout) takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error) {
	offsets, err := l.offsets.takeOver(ctx, p.Tenure(), l.offsetKey(p.Topic(), p.ID()))
	w := &keyedWriter{s: l.data.s, data: l.data, offsets: offsets, tenure: p.Tenure(), cache: map[string]*applier{}}
	return offsets, w.write, err
}

func (l keyedLayout) read(ctx context.Context, topic string, partition int32) (position, error) {
	return l.offsets.readAtQuorum(ctx, l.offsetKey(topic, partition))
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

// keyGroup holds consecutive records of one key.
type keyGroup struct {
	applier *applier
	backlog
	err error // why the first record was not written, if it has no cause
}

// write is a writeFunc. It writes nothing beyond a record whose key has failed until that record is rejected. A retry may find
// a valid key for the record, and would take it for a duplicate if that key had a later record.
func (w *keyedWriter) write(ctx context.Context, records []*kgo.Record, end position) error {
	keyOf, missing, known := w.lookUpKeys(ctx, records)
	if known < len(records) {
		end = end.before(records[known].Offset)
		records = records[:known]
	}
	err := w.takeOverKeys(ctx, keyOf, missing)
	if err != nil {
		return err
	}
	keyFailed := func(r *kgo.Record) bool { return keyOf[r] != nil && keyOf[r].applier == nil }
	for b := (&backlog{records: records, end: end}); len(b.records) > 0; {
		n := slices.IndexFunc(b.records, keyFailed)
		if n < 0 {
			n = len(b.records)
		}
		if n > 0 {
			err = w.writeValid(ctx, backlog{records: b.records[:n], end: b.after(n)}, keyOf)
			b.records = b.records[n:]
		} else {
			err = w.rejectKey(ctx, b, keyOf[b.records[0]])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rejectKey rejects and removes the first record of b, which has no partition to write to.
func (w *keyedWriter) rejectKey(ctx context.Context, b *backlog, key *batchKey) error {
	if !key.invalid {
		return blame.AtRecord(b.records[0], fmt.Errorf("the key of the record at offset %d: %w", b.records[0].Offset, key.err))
	}
	b.cause = key.err
	err := w.s.reject(w.tenure, b, w.offsets.position().rejections(), func(stmts []cassandra.Statement, count blame.Count) error {
		if len(stmts) > 0 {
			return ownership.Invalid("the number of statements from Reject", len(stmts), "must be 0 for a record without a valid key",
				"return none, or make Config.Key return a dead-letter key for each Kafka partition")
		}
		return w.offsets.commit(ctx, b.after(1).withRejections(count))
	})
	b.skip()
	return err
}

// writeValid writes the keys concurrently, each up to its first bad record. It then rejects those records in the order of the
// log, so that it can count the rejections.
func (w *keyedWriter) writeValid(ctx context.Context, batch backlog, keyOf map[*kgo.Record]*batchKey) error {
	end, err := batch.end.decode()
	if err != nil {
		return err
	}
	groups, groupOf := groupByKey(batch.records, keyOf)
	if err := forEachKey(groups, func(g *keyGroup) error { return g.keep(w.writeGroup(ctx, g, end.Short())) }); err != nil {
		return err
	}
	count := w.offsets.position().rejections()
	for i, r := range batch.records {
		g := groupOf[keyOf[r]]
		if g == nil || len(g.records) == 0 || g.records[0] != r {
			count = w.s.sink.Limit.AfterSuccesses(count, 1)
			continue
		}
		err := g.err
		if err == nil {
			count, err = w.reject(ctx, g, count, batch.after(i+1))
		}
		if err == errBatchTime {
			return cmp.Or(w.offsets.commit(ctx, batch.after(i).withRejections(count)), err)
		}
		if blame.IsAtRecord(err) && i > 0 { // as in the other layouts, the partition stops directly before the record
			err = errors.Join(err, w.offsets.commit(ctx, batch.after(i).withRejections(count)))
		}
		if err != nil {
			return err
		}
	}
	return w.offsets.commit(ctx, batch.end.withRejections(count))
}

// reject rejects the first record of g, and continues with its other records. next is the partition's position after it. The
// result is the count at next, or the given one if the record was not rejected.
func (w *keyedWriter) reject(ctx context.Context, g *keyGroup, before blame.Count, next position) (blame.Count, error) {
	var after blame.Count
	err := w.s.reject(w.tenure, &g.backlog, before, func(stmts []cassandra.Statement, count blame.Count) error {
		after = count
		err := g.applier.store.commit(ctx, g.after(1), stmts...)
		if err != nil || count == before {
			return err
		}
		return w.offsets.commit(ctx, next.withRejections(count))
	})
	if err != nil {
		return before, err
	}
	g.skip()
	return after, g.keep(g.applier.writeUntilRejection(ctx, &g.backlog))
}

// keep holds back the error of a record, or errBatchTime, until all earlier records of the batch are done. It returns other errors.
func (g *keyGroup) keep(err error) error {
	if !blame.IsAtRecord(err) && err != errBatchTime {
		return err
	}
	g.err = err
	return nil
}

// groupByKey groups the records that have a key.
func groupByKey(records []*kgo.Record, keyOf map[*kgo.Record]*batchKey) (groups []*keyGroup, groupOf map[*batchKey]*keyGroup) {
	groupOf = map[*batchKey]*keyGroup{}
	for _, r := range records {
		key := keyOf[r]
		if key == nil {
			continue
		}
		if groupOf[key] == nil {
			groupOf[key] = &keyGroup{applier: key.applier}
			groups = append(groups, groupOf[key])
		}
		groupOf[key].records = append(groupOf[key].records, r)
	}
	return groups, groupOf
}

// writeGroup skips duplicates and writes the remaining records.
func (w *keyedWriter) writeGroup(ctx context.Context, g *keyGroup, end sinkpos.Position) error {
	written, err := keyPosition(g.applier.store, end.Source)
	if err != nil {
		return err
	}
	records := g.records
	// After a crash a key can be ahead of its Kafka partition's position. Only the key shows a truncation between the two.
	for len(records) > 0 && records[0].Offset < written.Next && !written.Replaced(records[0]) {
		records = records[1:]
		if g.applier.wrote { // an earlier step of this batch wrote the record
			continue
		}
		e := fence.VerdictEvent{Stamp: fence.StampOf(w.tenure), Verdict: fence.Duplicate}
		ownership.Each(w.s.cfg.Table.Hooks, func(h fence.HookVerdict) { h.OnVerdict(e) })
	}
	g.end = encodePosition(end.Before(g.records[len(g.records)-1].Offset + 1))
	g.records = records
	return g.applier.writeUntilRejection(ctx, &g.backlog)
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
