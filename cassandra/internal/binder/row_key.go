package binder

import (
	"context"
	"math"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/cqlvalue"
)

// checkRowKey limits the clustering key of a journal's new write. Cassandra 4.1 limits only each column, and so accepts a row that
// 5.0 refuses to write. Values under IN are left to the coordinator, and a committed entry must still be replayed.
func (b Bound) checkRowKey(ctx context.Context) error {
	if !b.schema.cache.cfg.Replayed || len(b.Text)+b.Bytes() <= math.MaxUint16 || b.DeletesRange() {
		return nil
	}
	cells, err := b.singleValues(ctx)
	if err != nil {
		return err
	}
	size := 0
	for _, cell := range cells {
		if slices.Contains(b.Target.Clustering, cell.Column) {
			size += len(b.evaluate(cell.Value, cqlvalue.TypeOf(b.Target.Types[cell.Column])))
		}
	}
	return CheckClusteringSize(size)
}

// singleValues returns the assignments, and the equalities of the WHERE clause in the same form.
func (b Bound) singleValues(ctx context.Context) ([]cqlcheck.Assignment, error) {
	if b.JSON {
		return b.jsonCells(ctx, b.evaluate(*b.Document, textType), cqlvalue.DataError)
	}
	cells := slices.Clone(b.Assignments)
	for _, r := range b.Where {
		if r.Operator == "=" && !r.Packed {
			cells = append(cells, cqlcheck.Assignment{Column: r.Column, Value: r.Value})
		}
	}
	return cells, nil
}
