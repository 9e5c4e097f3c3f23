package binder

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// TableName names a table as the server stores it.
type TableName struct{ Keyspace, Name string }

func (n TableName) String() string { return n.Keyspace + "." + n.Name }

// Quoted returns the name for use in a statement.
func (n TableName) Quoted() string {
	return cqlclient.Quote(n.Keyspace) + "." + cqlclient.Quote(n.Name)
}

// Table is the definition of a table under one schema version.
type Table struct {
	TableName
	sysschema.Table
	Types map[string]cqlclient.Type // by column

	indexes map[string][]sysschema.Index // by column
}

type columnName struct {
	table  TableName
	column string
}

// SameKey reports whether the primary keys of both definitions have the same names and types.
func (t *Table) SameKey(o *Table) bool {
	if t == o {
		return true
	}
	differs := func(column string) bool {
		return !cqlvalue.TypeOf(t.Types[column]).Equal(cqlvalue.TypeOf(o.Types[column]))
	}
	return slices.Equal(t.Partition, o.Partition) && slices.Equal(t.Clustering, o.Clustering) &&
		!slices.ContainsFunc(slices.Concat(t.Partition, t.Clustering), differs)
}

// Digest summarizes the ids and columns of the tables that exist. The list must be the same in every call.
func (s Snapshot) Digest(ctx context.Context, names []TableName) (string, error) {
	if known := s.schema.digest.Load(); known != nil {
		return *known, nil
	}
	hash := sha256.New()
	for _, name := range names {
		t, err := s.Table(ctx, name)
		if err == nil {
			fmt.Fprintln(hash, t.ID, t.Columns)
		} else if !errors.Is(err, ownership.ErrInvalid) {
			return "", err
		}
	}
	digest := hex.EncodeToString(hash.Sum(nil))
	s.schema.digest.Store(&digest)
	return digest, nil
}

func (s *schema) table(ctx context.Context, name TableName) (*Table, error) {
	s.mu.Lock()
	known := s.tables[name]
	s.mu.Unlock()
	if known != nil {
		return known, nil
	}
	t, err := s.readTable(ctx, name)
	if err == nil && s.cache.cfg.Replayed {
		err = s.cache.AwaitOpen(ctx, name, t.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the schema of %v: %w", name, err)
	}
	for column := range t.Columns {
		s.cache.seenColumns.Store(columnName{name, column}, true)
		s.cache.rememberFields(t.Types[column])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tables[name] = t
	return t, nil
}

func (s *schema) readTable(ctx context.Context, name TableName) (*Table, error) {
	t := &Table{TableName: name, Types: map[string]cqlclient.Type{}}
	readTypes := func(ctx context.Context) error {
		all, err := s.prepare(ctx, "SELECT * FROM "+name.Quoted())
		if err != nil {
			return Explain(err)
		}
		for _, c := range all.Results {
			t.Types[c.Name] = c.TypeInfo
		}
		return nil
	}
	reader := s.reader()
	readDefinition := func(ctx context.Context) (err error) {
		t.Table, _, err = reader.ReadTable(ctx, name.Keyspace, name.Name)
		return err
	}
	readIndexes := func(ctx context.Context) (err error) {
		t.indexes, err = reader.ReadIndexes(ctx, name.Keyspace, name.Name)
		return err
	}
	if err := sysschema.Together(ctx, readTypes, readDefinition, readIndexes); err != nil {
		return nil, err
	}
	// A node writes a change to system_schema before its statements know the change.
	lacksType := func(column string) bool { return t.Types[column] == nil }
	if len(t.Partition) == 0 || slices.ContainsFunc(slices.Concat(t.Partition, t.Clustering), lacksType) {
		return nil, Explain(fmt.Errorf("%w: table %v", cqlclient.ErrUnknownName, name))
	}
	maps.DeleteFunc(t.Columns, func(column string, _ sysschema.Column) bool { return lacksType(column) })
	return t, nil
}

func (s *schema) reader() sysschema.Reader {
	reader := s.cache.cfg.Reader
	reader.Node = s.node
	return reader
}

// checkColumn returns an error if the table lacks a column. blame marks that error if the column has never existed. For a
// column that was dropped, the schema is at fault.
func (s *schema) checkColumn(ctx context.Context, t *Table, column string, blame func(error) error) error {
	if _, ok := t.Columns[column]; ok {
		return nil
	}
	unknown := Explain(fmt.Errorf("%w: column %.60q of %v", cqlclient.ErrUnknownName, column, t.TableName))
	if _, seen := s.cache.seenColumns.Load(columnName{t.TableName, column}); seen {
		return unknown
	}
	dropped, err := s.reader().ReadDroppedColumns(ctx, t.Keyspace, t.Name)
	if err != nil {
		return err
	}
	if slices.Contains(dropped, column) {
		blame = cqlvalue.ProgramError
	}
	invalid := ownership.Invalid("column", fmt.Sprintf("%.60q", column), "must exist in "+t.String(), "add the column, or correct the name")
	return &unknownNameError{unknown, blame(invalid)}
}
