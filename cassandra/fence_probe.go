package cassandra

import (
	"fmt"
	"slices"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// To read static columns, the server scans a partition up to its first live row. Expired operation ids can precede that row
// in any number, and too many fail the scan. But a transaction with a condition on a row reads only that row and the static
// columns. So on a table with the operation columns:
//
//  1. Every transaction has a condition on a row. If it has none of its own, it gets the probe: a condition that is always
//     true, on a row that it does not write and that need not exist.
//  2. The fence is read by a transaction that cannot apply, whose refusal returns it. A SELECT cannot do that, because it
//     returns no static columns for a row that does not exist.
//
// A live row before the ids is no substitute. A takeover reads no regular columns, so it skips rows that only UPDATE has written.

// probeCondition is always true, because batch ids are random.
var probeCondition = qb.NeLit(opBatchColumn, "ffffffff-ffff-ffff-ffff-ffffffffffff")

// probe is the clustering key of the row in probeCondition, by parameter name. It is nil for a table that is not probed.
type probe cqlclient.Values

func probeParam(i int) string { return fmt.Sprintf("probe_%d", i) }

// probeOf does not depend on FenceConfig.Retention, because the ids outlast that setting.
func probeOf(t *binder.Table) probe {
	if t.Columns[opBatchColumn] != operationColumns[opBatchColumn] {
		return nil
	}
	p := probe{}
	for i, column := range t.Clustering {
		value := anyValue(t.Types[column])
		if value == nil {
			return nil
		}
		p[probeParam(i)] = value
	}
	return p
}

// addTo restricts an update of static columns to the probe's row, and adds the condition.
func (p probe) addTo(update *qb.UpdateBuilder, clustering []string) *qb.UpdateBuilder {
	if p == nil {
		return update
	}
	for i, column := range clustering {
		update.Where(qb.EqNamed(cqlclient.Quote(column), probeParam(i)))
	}
	return update.If(probeCondition)
}

// testsExistence reports whether a call has IF EXISTS or IF NOT EXISTS on a row. That may be the probe's row, and the server
// refuses to mix those with other conditions on one row.
func testsExistence(c *call) bool {
	return c.Value.op != nil || slices.ContainsFunc(c.Value.bound, func(b binder.Bound) bool { return b.Conditional && len(b.If) == 0 })
}

// anyValue returns a valid value of a clustering column. It is nil for a tuple or a vector, which gocql cannot bind.
func anyValue(t cqlclient.Type) cqlclient.Raw {
	switch t.Type() {
	case gocql.TypeAscii, gocql.TypeText, gocql.TypeVarchar, gocql.TypeBlob:
		return cqlclient.Raw{}
	case gocql.TypeBoolean, gocql.TypeTinyInt, gocql.TypeVarint:
		return make(cqlclient.Raw, 1)
	case gocql.TypeSmallInt:
		return make(cqlclient.Raw, 2)
	case gocql.TypeInt, gocql.TypeFloat, gocql.TypeDate, gocql.TypeInet, gocql.TypeList, gocql.TypeSet, gocql.TypeMap:
		return make(cqlclient.Raw, 4)
	case gocql.TypeDecimal:
		return make(cqlclient.Raw, 5)
	case gocql.TypeBigInt, gocql.TypeDouble, gocql.TypeTimestamp, gocql.TypeTime:
		return make(cqlclient.Raw, 8)
	case gocql.TypeUUID, gocql.TypeTimeUUID:
		return cqlclient.Raw{6: 0x10, 15: 0} // version 1
	case gocql.TypeUDT:
		return cqlclient.Raw{0xff, 0xff, 0xff, 0xff} // a null first field
	}
	return nil
}
