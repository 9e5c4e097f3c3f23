package cassandra

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

// gcGrace is the session table's gc_grace_seconds. It exceeds ordinary TTLs, so a tombstone outlives the row it
// deletes.
const gcGrace = time.Hour

// tableDefinition describes one of the ownership tables. Its options are only tuning, and none repeats a default, because a
// guardrail may refuse any of them.
type tableDefinition struct {
	columns string
	grace   string // the option that matters most; may be empty
	options []string
}

func tableDefinitions(oldest sysschema.Version) map[string]tableDefinition {
	compaction := "compaction = {'class': 'LeveledCompactionStrategy'}"
	if oldest.AtLeast(5, 0) {
		compaction = "compaction = {'class': 'UnifiedCompactionStrategy'}"
	}
	options := func(comment string, more ...string) []string {
		return append(more, compaction, "comment = "+literal("Tenure: "+comment))
	}
	// Keep the default gc_grace_seconds: purging a tombstone before a repair would revive a released row.
	grants := tableDefinition{
		columns: "bucket text, resource text, fence bigint STATIC, held bigint, session uuid, attempt uuid, owner text, PRIMARY KEY (bucket, resource)",
		options: options("who owns what. Stop all owners before you TRUNCATE it or delete a partition"),
	}
	return map[string]tableDefinition{
		cqlname.SessionTable: {
			columns: "id uuid PRIMARY KEY, owner text, seq bigint, ttl int, dead boolean, revoked uuid",
			grace:   fmt.Sprintf("gc_grace_seconds = %d", int(gcGrace/time.Second)),
			options: options("live processes, under a TTL"),
		},
		cqlname.OwnershipTable: grants,
		cqlname.ShardTable:     grants,
		// Every hint has a TTL and none is deleted, so expired cells need no grace period and never count as tombstones.
		// The periodic flush lets compaction drop them from a table that is too small to fill a memtable.
		cqlname.HintTable: {
			columns: "scope text, name text, value text, PRIMARY KEY (scope, name)",
			grace:   "gc_grace_seconds = 0",
			options: options("advisory records, under a TTL", "memtable_flush_period_in_ms = 3600000"),
		},
		cqlname.JobTable:  {columns: "name text PRIMARY KEY, revision bigint, state text", options: options("the last runs of scheduled jobs")},
		cqlname.MetaTable: {columns: "id text PRIMARY KEY, format int, buckets int, serial text, datacenter text", options: options("what all processes agree on")},
	}
}

// statements returns the CREATE TABLE statement with all options, followed by those with fewer.
func (d tableDefinition) statements(keyspace, table string) []string {
	bare := fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s.%s (%s)", cqlclient.Quote(keyspace), table, d.columns)
	options := strings.Join(d.options, " AND ")
	if d.grace == "" {
		return []string{bare + " WITH " + options, bare}
	}
	withGrace := bare + " WITH " + d.grace
	return []string{withGrace + " AND " + options, withGrace, bare}
}

// createOwnTable creates one of the ownership tables, without the options that the server refuses. Check judges the result.
func (a *admin) createOwnTable(ctx context.Context, table string, oldest sysschema.Version) (err error) {
	for _, cql := range tableDefinitions(oldest)[table].statements(a.cfg.Keyspace, table) {
		err = a.createTable(ctx, binder.TableName{Keyspace: a.cfg.Keyspace, Name: table}, cql)
		if !cqlclient.RefusesTableOptions(err) {
			break
		}
	}
	return err
}
