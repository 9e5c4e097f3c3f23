package binder

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// Indexes check a write too late. The coordinator checks sizes after the point where a journal's dry run stops, and only
// replicas check vectors. This file repeats those checks, and TestIndexChecksAgreeWithServer compares it with a real server.

const (
	// maxIndexedBytes is the largest value in a built-in secondary index.
	maxIndexedBytes = math.MaxUint16 - 1
	// entryOverhead is what an index on ENTRIES adds to a map's key and value.
	entryOverhead = 6
	// maxVectorComponent is the largest magnitude in a vector index.
	maxVectorComponent = 1e17
)

func (b Bound) checkIndexes(ctx context.Context, cell cqlcheck.Assignment) error {
	t := cqlvalue.TypeOf(b.Target.Types[cell.Column])
	for _, index := range b.Target.indexes[cell.Column] {
		if t.IsVector() && index.SAI {
			if err := checkVector(cell.Column, b.evaluate(cell.Value, t), index); err != nil {
				return err
			}
		}
		if !b.schema.cache.cfg.Replayed {
			continue
		}
		size, termType := b.largestTerm(cell, t, index)
		limit, err := b.schema.termLimit(ctx, index, termType)
		if err != nil {
			return err
		}
		if size > limit {
			return cqlvalue.DataError(ownership.Invalid("value of "+cell.Column, fmt.Sprintf("%d bytes long", size),
				fmt.Sprintf("must have at most %d, because the column is indexed", limit), "shorten it"))
		}
	}
	return nil
}

func checkVector(column string, vector []byte, index sysschema.Index) error {
	const floatBytes = 4
	zero := len(vector) > 0
	for ; len(vector) >= floatBytes; vector = vector[floatBytes:] {
		f := math.Float32frombits(binary.BigEndian.Uint32(vector))
		if !(f >= -maxVectorComponent && f <= maxVectorComponent) { // also true for NaN
			return cqlvalue.DataError(ownership.Invalid("a component of "+column, f, "must be from -1e17 to 1e17, because the column is indexed", "correct the vector"))
		}
		zero = zero && f == 0
	}
	if zero && index.Cosine {
		return cqlvalue.DataError(ownership.Invalid("value of "+column, "a zero vector", "must not be zero, because its index uses cosine similarity", "write null instead"))
	}
	return nil
}

// largestTerm returns the size and type of the largest value that an index sees in a cell of type t.
func (b Bound) largestTerm(cell cqlcheck.Assignment, t cqlvalue.Type, index sysschema.Index) (size int, _ cqlvalue.Type) {
	if index.Part == sysschema.Full || !t.IsCollection() {
		return b.largestValue(cell, t), t
	}
	onKeys := t.ID == gocql.TypeSet || index.Part == sysschema.Keys
	for _, e := range b.entries(cell, t) {
		switch {
		case e.removed && index.SAI: // only the built-in index checks tombstones
		case onKeys:
			size = max(size, len(e.key))
		case index.Part == sysschema.Values:
			size = max(size, len(e.value))
		default:
			size = max(size, len(e.key)+len(e.value)+entryOverhead)
		}
	}
	switch {
	case onKeys:
		return size, t.Part(0)
	case index.Part == sysschema.Values:
		return size, t.Part(1)
	}
	return size, textType
}

// largestValue measures the whole value of a cell, or the longest value in a bound IN list.
func (b Bound) largestValue(cell cqlcheck.Assignment, t cqlvalue.Type) (size int) {
	if b.DeletesRows() && !b.namesRows() {
		return 0 // indexes check rows, and the deletion of a range or a partition has none
	}
	value := b.evaluate(cell.Value, t)
	if cell.Value.Marker < 0 || b.Types[cell.Value.Marker].Equal(t) {
		return len(value)
	}
	choices, _ := b.Types[cell.Value.Marker].Split(value)
	for _, choice := range choices {
		size = max(size, len(choice))
	}
	return size
}

// namesRows reports whether a deletion gives whole clustering keys.
func (s *Statement) namesRows() bool {
	clustering := s.Target.Clustering
	return len(clustering) > 0 && !s.DeletesRange() && slices.Contains(s.Columns(), clustering[len(clustering)-1])
}

// entry is an element of a non-frozen map. A set has only keys.
type entry struct {
	key, value []byte
	removed    bool
}

func (b Bound) entries(cell cqlcheck.Assignment, t cqlvalue.Type) (entries []entry) {
	if cell.Key != nil {
		value := b.evaluate(cell.Value, t.Part(1))
		return []entry{{key: b.evaluate(*cell.Key, t.Part(0)), value: value, removed: value == nil}}
	}
	if cell.Subtracts {
		t = cqlvalue.Type{ID: gocql.TypeSet, Parts: t.Parts[:1]}
	}
	parts, _ := t.Split(b.evaluate(cell.Value, t))
	for pair := range slices.Chunk(parts, len(t.Parts)) {
		e := entry{key: pair[0], removed: cell.Subtracts}
		if t.ID == gocql.TypeMap {
			e.value = pair[1]
		}
		entries = append(entries, e)
	}
	return entries
}

// termLimits caches the guardrails for SAI. An operator can change them and the user's role without a schema change.
type termLimits struct {
	sysschema.TermLimits
	readAt time.Time
}

const termLimitsTTL = 10 * time.Second

func (s *schema) termLimit(ctx context.Context, index sysschema.Index, t cqlvalue.Type) (int, error) {
	if !index.SAI {
		return maxIndexedBytes, nil
	}
	limits := s.limits.Load()
	if limits == nil || time.Since(limits.readAt) > termLimitsTTL {
		read, err := s.cache.cfg.Reader.ReadTermLimits(ctx)
		if err != nil {
			return 0, fmt.Errorf("reading the guardrails for indexed values: %w", err)
		}
		limits = &termLimits{read, time.Now()}
		s.limits.Store(limits)
	}
	switch {
	case t.IsVector():
		return limits.Vector, nil
	case len(t.Parts) > 0:
		return limits.Frozen, nil
	}
	return limits.String, nil
}
