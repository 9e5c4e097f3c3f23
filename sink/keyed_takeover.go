package sink

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
)

// batchKey is a partition key that occurs in a batch. Once the batch's keys are taken over, it has an applier or an error.
type batchKey struct {
	encoded  string
	values   [][]any // as Config.Key returned them
	identity string  // of values[0], at that time
	applier  *applier
	err      error
	invalid  bool // the record caused err
}

// takeOverKeys takes the results of lookUpKeys.
func (w *keyedWriter) takeOverKeys(ctx context.Context, keyOf map[*kgo.Record]*batchKey, missing []*batchKey) error {
	for _, key := range keyOf {
		if key.identity != "" && cqlvalue.Identity(key.values[0]) != key.identity {
			return errKeyReused
		}
	}
	if err := forEachKey(missing, func(key *batchKey) error { return w.takeOverKey(ctx, key) }); err != nil {
		return err
	}
	for _, key := range missing {
		if key.applier != nil {
			w.cache[key.encoded] = key.applier
		}
	}
	evictKeys(w.cache)
	return nil
}

// lookUpKeys calls Config.Key for the first n records, until ctx ends or the batch is overdue. A record that it ignores has no
// key. missing are the keys that need a takeover.
func (w *keyedWriter) lookUpKeys(ctx context.Context, records []*kgo.Record) (keyOf map[*kgo.Record]*batchKey, missing []*batchKey, n int) {
	keyOf = map[*kgo.Record]*batchKey{}
	byEncoding := map[string]*batchKey{}
	copies := recordcopy.All(records)
	began := time.Now()
	for i, r := range records {
		if i > 0 && (ctx.Err() != nil || isOverdue(began)) {
			return keyOf, missing, i
		}
		var values []any
		var encoded string
		err := usercode.Call(func() error {
			values = w.s.cfg.Key(copies[i])
			// Different Go values, such as two pointers, can name one partition. As separate keys their records would
			// race, and the earlier one would count as a duplicate.
			encoded = w.encode(values)
			return nil
		})
		if err != nil {
			keyOf[r] = &batchKey{err: err, invalid: blame.Classify(err, r) != blame.Outage}
			continue
		}
		if values == nil {
			continue
		}
		key := byEncoding[encoded]
		if key == nil || encoded == "" {
			key = &batchKey{encoded: encoded, identity: cqlvalue.Identity(values), applier: w.cache[encoded]}
			byEncoding[encoded] = key
			if key.applier == nil {
				missing = append(missing, key)
			}
		}
		key.values = append(key.values, values)
		keyOf[r] = key
	}
	return keyOf, missing, len(records)
}

// encode returns "" for a key that is invalid in the last known schema. Only its takeover decides whether it is rejected.
func (w *keyedWriter) encode(values []any) string {
	encoded, _ := access.Of(w.data.fence).PartitionKey(values...)
	return string(encoded)
}

// takeOverKey sets key.applier or key.err. It returns an error only if the batch must be grouped again.
func (w *keyedWriter) takeOverKey(ctx context.Context, key *batchKey) error {
	to, err := w.data.takeOver(ctx, w.tenure, key.values[0])
	// The takeover has read the schema. If a key column has a new type, values that were one key may now be two, or the reverse.
	regrouped := slices.ContainsFunc(key.values, func(values []any) bool { return w.encode(values) != key.encoded })
	if regrouped || err == nil && key.encoded == "" {
		return errors.New("the encoding of the partition key has changed; restarting")
	}
	if err != nil {
		key.err = err
		key.invalid = blame.ClassifyWrite(err, nil) != blame.Outage
		return nil
	}
	key.applier = w.s.newApplier(to, w.tenure, key.values[0])
	w.s.sink.Progress(w.tenure)
	return nil
}
