package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
	keys    [][]any  // as Config.Key returned them
	applier *applier // nil until the key is taken over
	backlog
}

// write writes the keys concurrently, each up to its first bad record. It then rejects those records in the order of the log,
// so that it can count consecutive rejections.
func (w *keyedWriter) write(ctx context.Context, records []*kgo.Record, end position) error {
	batchEnd, err := end.decode()
	if err != nil {
		return err
	}
	groups, groupOf := w.groupByKey(records)
	if err := w.writeGroups(ctx, groups, batchEnd.Short()); err != nil {
		return err
	}
	batch := backlog{records: records, end: end}
	rejected := w.offsets.position().rejected()
	for i, r := range records {
		g := groupOf[r]
		if g == nil || g.cause == nil || g.records[0] != r {
			rejected = 0
			continue
		}
		if err := w.reject(ctx, g, rejected, batch.after(i+1)); err != nil {
			return err
		}
		rejected = min(rejected+1, w.s.cfg.MaxConsecutiveRejections)
	}
	return w.offsets.commit(ctx, end.withRejected(rejected))
}

// reject rejects the first record of g, and continues with its other records. next is the partition's position after it.
func (w *keyedWriter) reject(ctx context.Context, g *keyGroup, before int, next position) error {
	err := w.s.reject(w.tenure, &g.backlog, before, func(stmts []cassandra.Statement, rejected int) error {
		var err error
		if g.applier == nil {
			err = refuseStatements(stmts)
		} else {
			err = g.applier.store.commit(ctx, g.after(1), stmts...)
		}
		if err != nil || rejected == 0 {
			return err
		}
		return w.offsets.commit(ctx, next.withRejected(rejected))
	})
	if err != nil {
		return err
	}
	if g.applier == nil && len(g.records) > 1 { // the key is invalid, so the cause stays
		g.records = g.records[1:]
		return nil
	}
	g.skip()
	if len(g.records) == 0 {
		return nil
	}
	return g.applier.writeUntilRejection(ctx, &g.backlog)
}

// refuseStatements takes the place of the commit for a rejected record that has no partition to write to.
func refuseStatements(stmts []cassandra.Statement) error {
	if len(stmts) == 0 {
		return nil
	}
	return ownership.Invalid("the number of statements from Reject", len(stmts), "must be 0 for a record without a valid key",
		"return none, or make Config.Key return a dead-letter key for each Kafka partition")
}

// groupByKey groups the records that have a key. A record whose key is invalid gets a group of its own.
func (w *keyedWriter) groupByKey(records []*kgo.Record) (groups []*keyGroup, groupOf map[*kgo.Record]*keyGroup) {
	byKey := map[string]*keyGroup{}
	groupOf = map[*kgo.Record]*keyGroup{}
	for _, r := range records {
		var key []any
		var encoded string
		cause := usercode.Call(func() error {
			key = w.s.cfg.Key(r)
			// Different Go values, such as two pointers, can name one partition. In separate groups their records would
			// race, and the earlier one would count as a duplicate.
			encoded = w.encode(key)
			return nil
		})
		if key == nil && cause == nil {
			continue
		}
		g := byKey[encoded]
		if g == nil || encoded == "" {
			g = &keyGroup{encoded: encoded, applier: w.cache[encoded], backlog: backlog{cause: cause}}
			byKey[encoded] = g
			groups = append(groups, g)
		}
		g.keys = append(g.keys, key)
		g.records = append(g.records, r)
		groupOf[r] = g
	}
	return groups, groupOf
}

// encode returns "" for a key that is invalid in the last known schema. Only its takeover decides whether it is rejected.
func (w *keyedWriter) encode(key []any) string {
	encoded, _ := w.data.fence.PartitionKey(key...)
	return string(encoded)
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
		if err := w.takeOverKey(ctx, g); err != nil || g.cause != nil {
			return err
		}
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
	g.end = encodePosition(end.Before(g.records[len(g.records)-1].Offset + 1))
	g.records = records
	return g.applier.writeUntilRejection(ctx, &g.backlog)
}

// takeOverKey sets g.applier, or g.cause if the key is invalid.
func (w *keyedWriter) takeOverKey(ctx context.Context, g *keyGroup) error {
	if g.cause != nil { // Config.Key has panicked
		if !causedByCallbackInput(g.cause) {
			return g.cause
		}
		return nil
	}
	to, err := w.data.takeOver(ctx, w.tenure, g.keys[0])
	if err != nil && !causedByRecord(err) {
		return err
	}
	// The takeover has read the schema. With other column types, other keys are equal.
	regrouped := slices.ContainsFunc(g.keys, func(key []any) bool { return w.encode(key) != g.encoded })
	switch {
	case regrouped || err == nil && g.encoded == "":
		return errors.New("the encoding of the partition key has changed; restarting")
	case err != nil:
		g.cause = err
	default:
		g.applier = w.s.newApplier(to, w.tenure, g.keys[0])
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
