package sink

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// Limits for one Kafka partition.
const (
	maxConcurrentKeys = 64
	maxCachedKeys     = 10_000
)

// stateCache keeps the results of Load.
type stateCache interface {
	// load returns an Apply for the records. All earlier records are committed.
	load(ctx context.Context, records []*kgo.Record) (Apply, error)
	// invalidate drops the state that the last Apply may have changed.
	invalidate()
}

// singleState is the state of one store.
type singleState struct {
	s     *runner
	state State
	apply Apply // nil until loaded
}

func (c *singleState) load(ctx context.Context, _ []*kgo.Record) (Apply, error) {
	if c.apply == nil {
		apply, err := c.s.load(ctx, &c.state)
		if err != nil {
			return nil, fmt.Errorf("loading the state: %w", err)
		}
		if apply == nil { // calling it would blame every record
			return nil, ownership.Invalid("the Apply that Load returned", "nil", "must be a function", "return one, or an error")
		}
		c.apply = apply
	}
	return c.apply, nil
}

func (c *singleState) invalidate() { c.apply = nil }

// keyedState is the state of a journal with Config.Key. Keys are loaded on first use and evicted between batches, so memory
// and takeover time do not grow with the number of keys.
type keyedState struct {
	s       *runner
	store   store
	tenure  *ownership.Tenure
	cache   map[string]*singleState
	touched []*singleState
}

func newKeyedState(s *runner, to store, t *ownership.Tenure) *keyedState {
	return &keyedState{s: s, store: to, tenure: t, cache: map[string]*singleState{}}
}

func (c *keyedState) load(ctx context.Context, records []*kgo.Record) (Apply, error) {
	evictKeys(c.cache)
	c.touched = nil
	byRecord := make(map[*kgo.Record]*singleState, len(records))
	var missing []*singleState
	seen := map[*singleState]bool{}
	keyErr := usercode.Call(func() error {
		for _, r := range records {
			key := c.lookUp(c.s.cfg.Key(r))
			if byRecord[r] = key; key != nil && key.apply == nil && !seen[key] {
				missing, seen[key] = append(missing, key), true
			}
		}
		return nil
	})
	err := forEachKey(missing, func(key *singleState) error {
		_, err := key.load(ctx, nil)
		if isInvalidKey(err) {
			key.apply = func(*kgo.Record) ([]cassandra.Statement, error) { return nil, err }
			return nil
		}
		return err
	})
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		key, ok := byRecord[r]
		if !ok {
			return nil, keyErr
		} else if key == nil {
			return nil, nil
		}
		c.touched = append(c.touched, key)
		return key.apply(r)
	}, err
}

func (c *keyedState) lookUp(key []any) *singleState {
	if key == nil {
		return nil
	}
	id := keyIdentity(key)
	if c.cache[id] == nil {
		c.cache[id] = &singleState{s: c.s, state: State{Key: key, Tenure: c.tenure, store: c.store}}
	}
	return c.cache[id]
}

func (c *keyedState) invalidate() {
	for _, key := range c.touched {
		key.invalidate()
	}
}

// keyIdentity compares keys by value, as Cassandra does. Two states for one key would overwrite each other's updates.
func keyIdentity(key []any) string {
	parts := make([]string, len(key))
	for i, part := range key {
		v := reflect.ValueOf(part)
		for ; v.Kind() == reflect.Pointer && !v.IsNil(); v = v.Elem() {
			part = v.Elem().Interface()
		}
		// String methods are avoided, because they need not tell values apart.
		switch t, isTime := part.(time.Time); {
		case isTime:
			parts[i] = fmt.Sprint(t.UnixMilli())
		case v.Kind() == reflect.String:
			parts[i] = v.String()
		case v.CanInt():
			parts[i] = fmt.Sprint(v.Int())
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
			parts[i] = string(v.Bytes())
		default:
			parts[i] = fmt.Sprintf("%#v", part)
		}
	}
	return fmt.Sprintf("%q", parts)
}

// forEachKey calls f concurrently and returns the first error.
func forEachKey[K any](keys []K, f func(K) error) error {
	var all sync.WaitGroup
	errs := make([]error, len(keys))
	running := make(chan struct{}, maxConcurrentKeys)
	for i, key := range keys {
		running <- struct{}{}
		all.Go(func() {
			defer func() { <-running }()
			errs[i] = usercode.ErrGoexit // unless f returns
			errs[i] = usercode.Recover(func() error { return f(key) })
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// evictKeys removes arbitrary keys beyond the limit. They are loaded again when needed.
func evictKeys[V any](cache map[string]V) {
	for key := range cache {
		if len(cache) <= maxCachedKeys {
			return
		}
		delete(cache, key)
	}
}
