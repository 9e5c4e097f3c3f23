package cassandra

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

var grantColumns = map[string]sysschema.Column{
	"bucket": {Kind: "partition_key", Type: "text"}, "resource": {Kind: "clustering", Type: "text"}, "fence": {Kind: "static", Type: "bigint"}, "held": {Kind: "regular", Type: "bigint"},
	"session": {Kind: "regular", Type: "uuid"}, "attempt": {Kind: "regular", Type: "uuid"}, "owner": {Kind: "regular", Type: "text"},
}

// requiredColumns lists the columns of each ownership table.
var requiredColumns = map[string]map[string]sysschema.Column{
	cqlname.SessionTable: {
		"id": {Kind: "partition_key", Type: "uuid"}, "owner": {Kind: "regular", Type: "text"}, "seq": {Kind: "regular", Type: "bigint"}, "ttl": {Kind: "regular", Type: "int"},
		"dead": {Kind: "regular", Type: "boolean"}, "revoked": {Kind: "regular", Type: "uuid"},
	},
	cqlname.OwnershipTable: grantColumns,
	cqlname.ShardTable:     grantColumns,
	cqlname.HintTable:      {"scope": {Kind: "partition_key", Type: "text"}, "name": {Kind: "clustering", Type: "text"}, "value": {Kind: "regular", Type: "text"}},
	cqlname.MetaTable: {
		"id": {Kind: "partition_key", Type: "text"}, "format": {Kind: "regular", Type: "int"}, "buckets": {Kind: "regular", Type: "int"}, "serial": {Kind: "regular", Type: "text"},
		"datacenter": {Kind: "regular", Type: "text"},
	},
}

// checkTable reports whether the table exists and has the required columns.
func (a *admin) checkTable(r *Report, s clusterInfo, name string) bool {
	t, found := s.tables[name]
	subject := fmt.Sprintf("table %s.%s", a.cfg.Keyspace, name)
	if !found {
		r.add(Error, subject, "it does not exist", "ownership cannot be stored", "run CreateSchema")
		return false
	}
	valid := true
	for _, c := range slices.Sorted(maps.Keys(requiredColumns[name])) {
		want, got := requiredColumns[name][c], t.Columns[c]
		switch {
		case got == sysschema.Column{}:
			r.add(Error, subject, "column "+c+" is missing", "the table has the wrong format", "create it with CreateSchema, in a separate keyspace if necessary")
		case got != want:
			r.add(Error, subject, fmt.Sprintf("column %s is %s %s, not %s %s", c, got.Kind, got.Type, want.Kind, want.Type),
				"the table has the wrong format", "create it with CreateSchema, in a separate keyspace if necessary")
		default:
			continue
		}
		valid = false
	}
	for _, c := range slices.Sorted(maps.Keys(t.Columns)) {
		if _, ok := requiredColumns[name][c]; !ok {
			r.add(Warning, subject, "it has an unexpected column "+c, "failed claims also return that column", "drop it")
		}
	}
	a.checkOptions(r, subject, name, t)
	return valid
}

func (a *admin) checkOptions(r *Report, subject, name string, t sysschema.Table) {
	alter := func(option string) string { return "ALTER TABLE … WITH " + option }
	if t.DefaultTTL != 0 {
		r.add(Warning, subject, fmt.Sprintf("default_time_to_live is %d", t.DefaultTTL), "this version overrides it, but tokens written by older versions would expire", alter("default_time_to_live = 0"))
	}
	if c := t.Compaction["class"]; strings.HasSuffix(c, "TimeWindowCompactionStrategy") {
		r.add(Error, subject, "its compaction is TimeWindowCompactionStrategy", "that strategy never merges the versions of a frequently updated row", alter("compaction = {'class': 'LeveledCompactionStrategy'}"))
	}
	if rows := t.Caching["rows_per_partition"]; rows != "NONE" {
		r.add(Warning, subject, "caching keeps "+rows+" rows of a partition", "every write invalidates the row cache", alter("caching = {'keys': 'ALL', 'rows_per_partition': 'NONE'}"))
	}
	if t.ReadRepair != "BLOCKING" {
		r.add(Warning, subject, "read_repair is "+t.ReadRepair, "quorum reads are not monotonic, so Holder, Watch and TryAcquire read at the serial level, which can time out renewals", alter("read_repair = 'BLOCKING'"))
	}
	if strings.EqualFold(t.SpeculativeRetry, "NEVER") || strings.EqualFold(t.SpeculativeRetry, "NONE") {
		r.add(Warning, subject, "speculative_retry is off", "one slow replica makes reads slow", alter("speculative_retry = '99p'"))
	}
	grace := time.Duration(t.GCGrace) * time.Second
	switch {
	case name == cqlname.SessionTable && grace < a.cfg.Timing.TTL:
		r.add(Warning, subject, fmt.Sprintf("gc_grace_seconds is %d, less than Timing.TTL = %v", t.GCGrace, a.cfg.Timing.TTL),
			"an ended session can reappear for the rest of its TTL and block its resources", alter(fmt.Sprintf("gc_grace_seconds = %d", int(max(gcGrace, 2*a.cfg.Timing.TTL)/time.Second))))
	case (name == cqlname.OwnershipTable || name == cqlname.ShardTable) && grace < 24*time.Hour:
		r.add(Warning, subject, fmt.Sprintf("gc_grace_seconds is %d", t.GCGrace), "without a repair within that time a released row can reappear as held", alter("gc_grace_seconds = 864000"))
	}
}
