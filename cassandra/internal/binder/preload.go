package binder

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// maxPreloadBytes bounds the texts of one Preload, because the caller has not checked the size of its write yet.
const maxPreloadBytes = 64 << 10

// Preload caches the new texts of a write concurrently. Bind would take a round trip for each text, and two more for each table.
// Preload makes one attempt, and leaves all errors to Bind.
func (b *Binder) Preload(ctx context.Context, texts iter.Seq[string]) {
	last := b.last.Load()
	sources := b.newSources(last, texts)
	if len(sources) < 2 {
		return
	}
	if last == nil || time.Since(last.at) >= maxIdle {
		current, err := b.Refresh(ctx)
		if err != nil {
			return
		}
		last = &reading{schema: current.schema}
	}
	byTable := map[TableName][]source{}
	for _, src := range sources {
		byTable[src.table] = append(byTable[src.table], src)
	}
	var running sync.WaitGroup
	for name, sources := range byTable {
		running.Go(func() {
			if _, err := last.schema.table(ctx, name); err != nil {
				return
			}
			for _, src := range sources {
				running.Go(func() { _, _ = last.schema.statement(ctx, src) })
			}
		})
	}
	running.Wait()
}

// newSources parses the first texts that are not cached, up to the first invalid one. last may be nil.
func (b *Binder) newSources(last *reading, texts iter.Seq[string]) map[string]source {
	sources := map[string]source{}
	bytes := 0
	for text := range texts {
		if _, seen := sources[text]; seen || last != nil && last.schema.cached(text) != nil {
			continue
		}
		bytes += len(text)
		if bytes > maxPreloadBytes || len(sources) == cqlclient.MaxTexts {
			break
		}
		src, err := b.cache.parse(text)
		if err != nil {
			break
		}
		sources[text] = src
	}
	return sources
}
