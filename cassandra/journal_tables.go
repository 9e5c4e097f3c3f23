package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

func parseJournalTargets(defaultKeyspace string, names []string) (tables []binder.TableName, _ error) {
	if len(names) == 0 {
		return nil, ownership.Invalid("Tables", "empty", "must list the tables to write", "")
	}
	var errs []error
	for _, full := range names {
		t := binder.TableName{Keyspace: defaultKeyspace, Name: full}
		if keyspace, name, ok := strings.Cut(full, "."); ok {
			t = binder.TableName{Keyspace: keyspace, Name: name}
		}
		switch {
		case t.Name == "" || strings.HasPrefix(full, ".") || t.Name == cqlname.JournalTable || slices.Contains(allTables, t.Name):
			errs = append(errs, ownership.Invalid("an element of Tables", fmt.Sprintf("%.60q", full), "must name one of the application's tables", `write "table" or "keyspace.table"`))
		case !slices.Contains(tables, t):
			tables = append(tables, t)
		}
	}
	return tables, errors.Join(errs...)
}

// readKeyspaces returns a snapshot of each keyspace that has the log or one of JournalConfig.Tables.
func (j *Journal) readKeyspaces(ctx context.Context) (map[string]clusterInfo, error) {
	tablesIn := map[string][]string{j.cfg.Keyspace: nil}
	for _, t := range j.tables {
		tablesIn[t.Keyspace] = append(tablesIn[t.Keyspace], t.Name)
	}
	var mu sync.Mutex
	keyspaces := map[string]clusterInfo{}
	var steps []sysschema.Step
	for keyspace, tables := range tablesIn {
		read := j.adminOf(keyspace).readCluster
		if keyspace == j.cfg.Keyspace {
			read = j.log.readCluster
		}
		steps = append(steps, func(ctx context.Context) error {
			s, err := read(ctx, tables...)
			if err != nil {
				return fmt.Errorf("reading the schema of keyspace %.60s: %w", keyspace, err)
			}
			mu.Lock()
			defer mu.Unlock()
			keyspaces[keyspace] = s
			return nil
		})
	}
	return keyspaces, sysschema.Together(ctx, steps...)
}

func (j *Journal) adminOf(keyspace string) *admin {
	a := j.log.admin()
	a.cfg.Keyspace = keyspace
	return a
}

// checkTarget validates one of JournalConfig.Tables. s is the snapshot of its keyspace.
func (j *Journal) checkTarget(ctx context.Context, s clusterInfo, name binder.TableName) error {
	table, found := s.tables[name.Name]
	if !found {
		return j.log.admin().explainMissingTable(ctx, name.Keyspace, name.Name, "create it, or correct JournalConfig.Tables")
	}
	return checkIdempotent(name, table)
}

func checkIdempotent(name binder.TableName, t sysschema.Table) error {
	for _, c := range t.Columns {
		if c.Type == "counter" {
			return ownership.Invalid("table "+name.String(), "a counter table", "must have idempotent writes", "keep the total in the owner, and write it to a table with a bigint column")
		}
	}
	return nil
}

// targetOf returns the configured table that a statement names. The keyspace may be left out if that is unambiguous. Its errors
// are not ErrStatement, because the configuration is more likely at fault.
func (j *Journal) targetOf(s *cqlcheck.Statement) (found binder.TableName, _ error) {
	for _, t := range j.tables {
		if t.Name == s.Table && (s.Keyspace == "" || s.Keyspace == t.Keyspace) {
			if found.Name != "" {
				return found, cqlcheck.Invalid(s.Text, "must name its keyspace", "JournalConfig.Tables has several tables of that name")
			}
			found = t
		}
	}
	if found.Name == "" {
		return found, cqlcheck.Invalid(s.Text, "must write to one of JournalConfig.Tables", "add its table to the list")
	}
	return found, nil
}
