package cqlclient

import (
	"slices"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// withAddIfNotExists executes DDL, and emulates ALTER TABLE ... ADD IF NOT EXISTS for Cassandra 4.0, which lacks that syntax.
// The server refuses a plain ADD as a whole, and names a column that exists. Each further attempt omits that column. Unlike a
// read of the schema beforehand, this is also right while other processes add the columns.
func withAddIfNotExists(cql string, execute func(cql string) error) error {
	err := execute(cql)
	refusal, refused := cqlerror.AsServer(err)
	if !refused || refusal.Code() != gocql.ErrCodeSyntax {
		return err
	}
	add, ok := cqlcheck.ParseAddColumns(cql)
	if !ok {
		return err
	}
	for len(add.Columns) > 0 {
		err := execute(add.Unconditional())
		existing := slices.IndexFunc(add.Columns, func(c cqlcheck.NewColumn) bool { return saysColumnExists(err, c.Name) })
		if existing < 0 {
			return err
		}
		add.Columns = slices.Delete(add.Columns, existing, existing+1)
	}
	return nil
}

func saysColumnExists(err error, column string) bool {
	refusal, refused := cqlerror.AsServer(err)
	return refused && refusal.Message() == "Column with name '"+column+"' already exists"
}
