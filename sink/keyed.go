package sink

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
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
	for len(records) > 0 {
		groups, n, cause := w.groupByKey(records)
		if err := w.writeGroups(ctx, groups, *end.source); err != nil {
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

func (w *keyedWriter) writeGroups(ctx context.Context, groups []*keyGroup, src string) error {
	err := forEachKey(groups, func(g *keyGroup) error { return w.writeGroup(ctx, g, src) })
	for _, g := range groups {
		w.cache[g.encoded] = g.applier
	}
	evictKeys(w.cache)
	return err
}

// writeGroup takes the key over if necessary, skips duplicates and writes the remaining records.
func (w *keyedWriter) writeGroup(ctx context.Context, g *keyGroup, src string) error {
	if g.applier == nil {
		to, err := w.data.takeOver(ctx, w.tenure, g.key)
		if causedByRecord(err) { // the server refuses the key
			return w.rejectAll(g.records, err)
		} else if err != nil {
			return err
		}
		g.applier = w.s.newApplier(to, w.tenure, g.key)
	}
	next, err := firstUnwritten(g.applier.store, src)
	if err != nil {
		return err
	}
	records := g.records
	for len(records) > 0 && records[0].Offset < next {
		records = records[1:]
		e := fence.VerdictEvent{Stamp: fence.StampOf(w.tenure), Verdict: fence.Duplicate}
		ownership.Each(w.s.cfg.Table.Hooks, func(h fence.HookVerdict) { h.OnVerdict(e) })
	}
	return g.applier.write(ctx, records, at(src, g.records[len(g.records)-1].Offset+1))
}

func (w *keyedWriter) rejectAll(records []*kgo.Record, cause error) error {
	for _, r := range records {
		if err := w.s.reject(w.tenure, r, cause, refuseStatements); err != nil {
			return err
		}
	}
	return nil
}

// firstUnwritten returns the offset in src below which a key's records are duplicates.
func firstUnwritten(key store, src string) (int64, error) {
	stored := key.position()
	if stored.next == nil || orZero(stored.source) == src {
		return orZero(stored.next), nil
	}
	was, ok := parseSource(orZero(stored.source))
	is, _ := parseSource(src)
	switch {
	case ok && was.topicID != is.topicID && was.topic == is.topic: // the topic was recreated
		return 0, nil
	case ok && was.samePartition(is): // partitions were added, or the log was truncated
		next := *stored.next
		for _, end := range is.truncations[min(len(was.truncations), len(is.truncations)):] {
			next = min(next, end)
		}
		return next, nil
	case ok && was.topicID == is.topicID && was.partitions < is.partitions: // the key has moved to this partition
		return 0, nil
	}
	return 0, fmt.Errorf("%v belongs to %q, not to %s; all records of a key must be in one Kafka partition", key, orZero(stored.source), src)
}
