package cassandra

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/ownership"
)

// journalTarget is one of JournalConfig.Tables.
type journalTarget struct {
	keyspace, name string
	schema         atomic.Pointer[targetSchema]
}

type targetSchema struct {
	sysschema.Table
	indexLimits map[string]int
}

func (t *journalTarget) String() string { return t.keyspace + "." + t.name }

func parseJournalTargets(defaultKeyspace string, names []string) (tables []*journalTarget, _ error) {
	if len(names) == 0 {
		return nil, ownership.Invalid("Tables", "empty", "must list the tables to write", "")
	}
	var errs []error
	for _, full := range names {
		t := &journalTarget{keyspace: defaultKeyspace, name: full}
		if keyspace, name, ok := strings.Cut(full, "."); ok {
			t.keyspace, t.name = keyspace, name
		}
		switch {
		case t.name == "" || strings.HasPrefix(full, ".") || slices.Contains([]string{JournalTable, SessionTable, OwnershipTable, MetaTable}, t.name):
			errs = append(errs, ownership.Invalid("an element of Tables", fmt.Sprintf("%.60q", full), "must name one of the application's tables", `write "table" or "keyspace.table"`))
		case !slices.ContainsFunc(tables, func(o *journalTarget) bool { return o.String() == t.String() }):
			tables = append(tables, t)
		}
	}
	return tables, errors.Join(errs...)
}

// refresh reads the table's schema. Dropped columns stay known, so that a statement is not blamed for using one.
func (t *journalTarget) refresh(ctx context.Context, r sysschema.Reader) error {
	table, found, err := r.ReadTable(ctx, t.keyspace, t.name, sysschema.Version{})
	s := &targetSchema{Table: table}
	if err == nil {
		s.indexLimits, err = r.ReadIndexLimits(ctx, t.keyspace, t.name)
	}
	if err != nil {
		return fmt.Errorf("reading the schema of %.100v: %w", t, err)
	}
	if !found {
		return ownership.Invalid(fmt.Sprintf("table %.100v", t), "missing", "must exist", "create it, or correct JournalConfig.Tables")
	}
	for _, c := range s.Columns {
		if c.Type == "counter" {
			return ownership.Invalid("table "+t.String(), "a counter table", "must have idempotent writes", "keep the total in the owner, and write it to a table with a bigint column")
		}
	}
	if old := t.schema.Load(); old != nil {
		for name, c := range old.Columns {
			if _, ok := s.Columns[name]; !ok {
				s.Columns[name] = c
			}
		}
	}
	t.schema.Store(s)
	return nil
}

// targetOf returns the configured table that a statement names. The keyspace may be left out if that is unambiguous.
func (j *Journal) targetOf(s *cqlcheck.Statement) (found *journalTarget, _ error) {
	for _, t := range j.tables {
		if t.name == s.Table && (s.Keyspace == "" || s.Keyspace == t.keyspace) {
			if found != nil {
				return nil, cqlcheck.Invalid(s.Text, "must name its keyspace", "JournalConfig.Tables has several tables of that name")
			}
			found = t
		}
	}
	if found == nil {
		return nil, cqlcheck.Invalid(s.Text, "must write to one of JournalConfig.Tables", "add its table to the list")
	}
	return found, nil
}

// columnType returns the CQL type of a column. A statement is blamed for an unknown column only if all nodes agree that it
// does not exist.
func (j *Journal) columnType(ctx context.Context, t *journalTarget, column string) (string, error) {
	if c, ok := t.schema.Load().Columns[column]; ok {
		return c.Type, nil
	}
	wait, cancel := context.WithTimeout(ctx, j.log.cfg.RequestTimeout)
	defer cancel()
	disagreement := j.log.client.AwaitSchema(wait)
	if err := t.refresh(ctx, j.log.admin().Reader); err != nil {
		return "", err
	}
	switch c, ok := t.schema.Load().Columns[column]; {
	case ok:
		return c.Type, nil
	case disagreement != nil:
		return "", fmt.Errorf("column %.60q of %v is unknown, and the nodes do not agree on the schema: %v", column, t, disagreement)
	}
	return "", invalidText(ownership.Invalid("column", fmt.Sprintf("%.60q", column), "must exist in "+t.String(), "add the column, or correct the name"))
}

// checkIndexedSize rejects a value that is too large for its column's index. The dry run does not reach that check.
func (t *journalTarget) checkIndexedSize(column string, size int) error {
	s := t.schema.Load()
	if limit, ok := s.indexLimits[column]; !ok || size <= limit || strings.HasPrefix(s.Columns[column].Type, "vector<") {
		return nil
	}
	return &statementError{ownership.Invalid("value of "+column, fmt.Sprintf("%d bytes long", size),
		fmt.Sprintf("must have at most %d, because the column is indexed", s.indexLimits[column]), "shorten it")}
}

// checkIndexedValue is checkIndexedSize for an encoded value, and for its elements if it is a set or a map.
func (t *journalTarget) checkIndexedValue(column string, value []byte) error {
	s := t.schema.Load()
	if len(s.indexLimits) == 0 {
		return nil
	}
	kind, _, _ := strings.Cut(s.Columns[column].Type, "<")
	if kind != "set" && kind != "map" {
		return t.checkIndexedSize(column, len(value))
	}
	const prefix = 4 // the number of elements comes first, and each element starts with its length
	for i, at := 0, prefix; at+prefix <= len(value); i++ {
		part, size := "value(", max(0, int(int32(binary.BigEndian.Uint32(value[at:]))))
		if kind == "map" && i%2 == 0 {
			part = "key("
		}
		if err := t.checkIndexedSize(part+column+")", size); err != nil {
			return err
		}
		at += prefix + size
	}
	return nil
}
