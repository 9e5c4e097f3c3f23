package sink

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// Limits for one Kafka partition.
const (
	maxConcurrentKeys = 64
	maxCachedKeys     = 10_000
)

// stateCache keeps the results of Load.
type stateCache interface {
	// load returns an Apply for the first n records, at least one. All earlier records are committed.
	load(ctx context.Context, records []*kgo.Record) (apply Apply, n int, err error)
	// invalidate drops the state that the last Apply may have changed.
	invalidate()
	// clear drops all state.
	clear()
}

// singleState is the state of one store.
type singleState struct {
	s     *runner
	state State
	apply Apply // nil until loaded
}

func (c *singleState) load(ctx context.Context, records []*kgo.Record) (Apply, int, error) {
	if c.apply == nil {
		defer c.s.sink.Callback()()
		state := c.state // Load may change its copy, and can be called again.
		state.Key = slices.Clone(state.Key)
		apply, err := c.s.load(ctx, &state)
		if err != nil {
			return nil, 0, fmt.Errorf("loading the state: %w", err)
		}
		if apply == nil { // calling it would blame every record
			return nil, 0, ownership.Invalid("the Apply that Load returned", "nil", "must be a function", "return one, or an error")
		}
		c.apply = apply
		c.state.Tenure.Progress()
	}
	return c.apply, len(records), nil
}

func (c *singleState) invalidate() { c.apply = nil }

func (c *singleState) clear() { c.apply = nil }

// journalState reloads the state after a table was recreated. A journal's fence survives that, so no write would fail.
type journalState struct {
	stateCache
	writer *cassandra.JournalWriter
	schema string
}

func (c *journalState) load(ctx context.Context, records []*kgo.Record) (Apply, int, error) {
	schema, err := c.writer.SchemaID(ctx)
	if err != nil {
		return nil, 0, err
	}
	if schema != c.schema {
		c.schema = schema
		c.clear()
	}
	return c.stateCache.load(ctx, records)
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
