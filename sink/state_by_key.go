package sink

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/ownership"
)

// keyedState is the state of a journal with Config.Key. Keys are loaded on first use and evicted between batches, so memory
// and takeover time do not grow with the number of keys.
//
// Different Go values can be one key, such as a UUID in upper and in lower case, and two states for one key would overwrite
// each other's updates. Config.Key names no columns, so their types are taken from the queries of Load:
//
//  1. Values that are equal in those types share one state.
//  2. Values that may be equal in another type never have a state at the same time. The records of one value are committed,
//     and then the other value is loaded. That is right whether they are equal or not.
type keyedState struct {
	s      *runner
	store  store
	tenure *ownership.Tenure

	byValue map[string]*keyState // by cqlvalue.Identity; a state here is valid only while it is also in valid
	valid   map[string]*keyState // by Loose
	touched []*keyState
}

type keyState struct {
	singleState
	cqlvalue.Comparable
	identity   string // of the key, to detect a change
	invalidKey error  // why Cassandra cannot store the key
}

// errKeyReused blocks the sink. States keep their keys, so a key that changes would make one state read and write another's rows.
var errKeyReused = ownership.Invalid("an earlier result of Config.Key", "changed", "must stay as it was returned",
	"return new slices and pointers from each call, and do not modify what State.Key points to")

func newKeyedState(s *runner, to store, t *ownership.Tenure) *keyedState {
	return &keyedState{s: s, store: to, tenure: t, byValue: map[string]*keyState{}, valid: map[string]*keyState{}}
}

func (c *keyedState) load(ctx context.Context, records []*kgo.Record) (Apply, int, error) {
	c.evict()
	c.touched = nil
	values, missing, keyErr := c.lookUp(ctx, records)
	if keyErr == nil {
		records = records[:len(values)]
	}
	if c.keyHasChanged(values) {
		c.clear()
		return nil, 0, errKeyReused
	}
	if err := forEachKey(slices.Collect(maps.Values(missing)), func(key *keyState) error { return key.loadKey(ctx) }); err != nil {
		return nil, 0, err
	}
	byOffset := make(map[int64]*keyState, len(records))
	inUse := map[*keyState]bool{}
	n := len(records)
	for i, value := range values {
		key := c.byValue[value] // nil for an ignored record
		if key != nil && key.invalidKey == nil {
			other := c.valid[key.Loose]
			if other != nil && other.Exact == key.Exact {
				key = other
			} else if inUse[other] {
				n = i
				break
			}
			c.valid[key.Loose] = key
			c.byValue[value] = key
			inUse[key] = true
		}
		byOffset[records[i].Offset] = key
	}
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		key, ok := byOffset[r.Offset]
		switch {
		case !ok:
			return nil, keyErr
		case key == nil:
			return nil, nil
		case key.invalidKey != nil:
			return nil, key.invalidKey
		}
		c.touched = append(c.touched, key)
		return key.apply(r)
	}, n, nil
}

// lookUp calls Config.Key until it fails, ctx ends or the batch is overdue. It returns the identity of each key, or "" for nil,
// and creates the missing states.
func (c *keyedState) lookUp(ctx context.Context, records []*kgo.Record) (values []string, missing map[string]*keyState, err error) {
	missing = map[string]*keyState{}
	began := time.Now()
	err = usercode.Call(func() error {
		for i, r := range recordcopy.All(records) {
			if i > 0 && (ctx.Err() != nil || isOverdue(began)) {
				break
			}
			key := c.s.cfg.Key(r)
			if key == nil {
				values = append(values, "")
				continue
			}
			value := cqlvalue.Identity(key)
			values = append(values, value)
			if missing[value] == nil && !c.isValid(c.byValue[value]) {
				state := State{Key: key, Tenure: c.tenure, store: c.store, keyTypes: &keyTypes{byPart: make([][]gocql.TypeInfo, len(key))}}
				missing[value] = &keyState{singleState: singleState{s: c.s, state: state}, identity: value}
				c.byValue[value] = missing[value]
			}
		}
		return nil
	})
	return values, missing, err
}

// keyHasChanged reports whether a later call of Config.Key has overwritten the key of one of these states.
func (c *keyedState) keyHasChanged(values []string) bool {
	for _, value := range slices.Compact(slices.Sorted(slices.Values(values))) {
		if key := c.byValue[value]; key != nil && cqlvalue.Identity(key.state.Key) != key.identity {
			return true
		}
	}
	return false
}

func (k *keyState) loadKey(ctx context.Context) error {
	_, _, err := k.load(ctx, nil)
	k.identity = cqlvalue.Identity(k.state.Key) // A marshaler may have cached its result within the key.
	if isInvalidKey(err) {
		k.invalidKey = err
		return nil
	}
	k.Comparable = k.state.keyTypes.compare(k.state.Key)
	return err
}

func (c *keyedState) isValid(key *keyState) bool { return key != nil && c.valid[key.Loose] == key }

// evict removes arbitrary keys beyond the limit.
func (c *keyedState) evict() {
	for value, key := range c.byValue {
		if len(c.byValue) <= maxCachedKeys {
			return
		}
		delete(c.byValue, value)
		delete(c.valid, key.Loose)
	}
}

func (c *keyedState) invalidate() {
	for _, key := range c.touched {
		delete(c.valid, key.Loose)
	}
}

func (c *keyedState) clear() {
	clear(c.byValue)
	clear(c.valid)
}

// keyTypes collects the column types to which Load binds each part of a key.
type keyTypes struct {
	mu     sync.Mutex
	byPart [][]gocql.TypeInfo // nil once Load has returned
}

// observe returns the arguments of a query, with the parts of the key replaced by values that record their type.
func (k *keyTypes) observe(key, args []any) []any {
	observed := slices.Clone(args)
	for i, arg := range args {
		identity := cqlvalue.Identity(arg)
		observed[i] = cqlvalue.Deferred(arg, func(t gocql.TypeInfo) {
			k.mu.Lock()
			defer k.mu.Unlock()
			for part := range k.byPart {
				if cqlvalue.Identity(key[part]) == identity {
					k.byPart[part] = append(k.byPart[part], t)
				}
			}
		})
	}
	return observed
}

func (k *keyTypes) compare(key []any) cqlvalue.Comparable {
	k.mu.Lock()
	defer k.mu.Unlock()
	types := k.byPart
	k.byPart = nil
	return cqlvalue.CompareKey(key, types)
}

// skipWithoutKey is the state of a journal with Config.Key under [Run], where Key only selects records.
type skipWithoutKey struct {
	stateCache
	key func(*kgo.Record) []any
}

func (c skipWithoutKey) load(ctx context.Context, records []*kgo.Record) (Apply, int, error) {
	apply, n, err := c.stateCache.load(ctx, records)
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		if c.key(recordcopy.Of(r)) == nil {
			return nil, nil
		}
		return apply(r)
	}, n, err
}
