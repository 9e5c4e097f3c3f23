package binder

import (
	"context"
	"math"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// checkRowKey limits the clustering key of a journal's new write. Cassandra 4.1 limits only each column, and so accepts a row that
// 5.0 refuses to write. Values under IN are left to the coordinator, and a committed entry must still be replayed.
func (b Bound) checkRowKey(ctx context.Context) error {
	if !b.schema.cache.cfg.Replayed || len(b.Text)+b.Bytes() <= math.MaxUint16 || b.DeletesRange() {
		return nil
	}
	cells := b.rowKey
	if b.JSON {
		var err error
		cells, err = b.jsonCells(ctx, b.evaluate(*b.Document, textType), cqlvalue.DataError)
		if err != nil {
			return err
		}
	}
	size := 0
	for _, cell := range cells {
		if slices.Contains(b.Target.Clustering, cell.Column) {
			size += len(b.evaluate(cell.Value, cqlvalue.TypeOf(b.Target.Types[cell.Column])))
		}
	}
	return CheckClusteringSize(size)
}

// clusteringValues returns the assignments of clustering columns, and their equalities of the WHERE clause in the same form.
func (s *Statement) clusteringValues() (cells []cqlcheck.Assignment) {
	for _, a := range s.Assignments {
		if slices.Contains(s.Target.Clustering, a.Column) {
			cells = append(cells, a)
		}
	}
	for _, r := range s.Where {
		if r.Operator == "=" && !r.Packed && slices.Contains(s.Target.Clustering, r.Column) {
			cells = append(cells, cqlcheck.Assignment{Column: r.Column, Value: r.Value})
		}
	}
	return cells
}
