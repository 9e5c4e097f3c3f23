package cassandra

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

func checker(change func(*Config)) *admin {
	cfg := good()
	if change != nil {
		change(&cfg)
	}
	return &admin{cfg: cfg.withDefaults()}
}

// wantFindings compares findings by severity and a part of the problem.
func wantFindings(t *testing.T, r Report, want map[string]Severity) {
	t.Helper()
	left := map[string]Severity{}
	for part, s := range want {
		left[part] = s
	}
next:
	for _, f := range r.Findings {
		for part, s := range left {
			if strings.Contains(f.Subject+": "+f.Problem, part) && f.Severity == s {
				delete(left, part)
				continue next
			}
		}
		t.Errorf("unexpected %v: %v", f.Severity, f)
	}
	for part, s := range left {
		t.Errorf("no %v about %q in:\n%v", s, part, r)
	}
}

func nodesIn(dcs ...string) []Node {
	var list []Node
	for i, dc := range dcs {
		list = append(list, Node{ID: fmt.Sprint(i), Address: fmt.Sprint("10.0.0.", i), DataCenter: dc, Version: "5.0.6"})
	}
	return list
}

func TestCheckKeyspace(t *testing.T) {
	simple := func(n string) map[string]string {
		return map[string]string{"class": "org.apache.cassandra.locator.SimpleStrategy", "replication_factor": n}
	}
	network := func(pairs ...string) map[string]string {
		m := map[string]string{"class": "org.apache.cassandra.locator.NetworkTopologyStrategy"}
		for i := 0; i < len(pairs); i += 2 {
			m[pairs[i]] = pairs[i+1]
		}
		return m
	}
	local := func(c *Config) { c.Serial, c.DataCenter = gocql.LocalSerial, "a" }
	six := nodesIn("a", "a", "a", "b", "b", "b")
	for _, c := range []struct {
		name        string
		replication map[string]string
		nodes       []Node
		change      func(*Config)
		want        map[string]Severity
	}{
		{"three", network("a", "3"), nodesIn("a", "a", "a"), nil, nil},
		{"simple three", simple("3"), nodesIn("a", "a", "a"), nil, nil},
		{"one", network("a", "1"), nodesIn("a", "a"), nil, map[string]Severity{"one replica": Error}},
		{"one is accepted", simple("1"), nodesIn("a"), func(c *Config) { c.AllowSingleReplica = true }, nil},
		{"one full, one transient", network("a", "2/1"), nodesIn("a", "a"), nil, map[string]Severity{"one replica": Error}},
		{"two", network("a", "2"), nodesIn("a", "a"), nil, map[string]Severity{"two replicas": Warning}},
		{"no quorum of nodes", network("a", "3"), nodesIn("a"), nil, map[string]Severity{"3 replicas in a but has 1 node": Error}},
		{"two data centres", network("a", "3", "b", "3"), six, nil, map[string]Severity{"6 replicas in 2 data centres": Warning}},
		{"local", network("a", "3", "b", "3"), six, local, nil},
		{"local, one there", network("a", "1", "b", "3"), six, local, map[string]Severity{"one replica": Error}},
		{"local, others short of nodes", network("a", "3", "b", "5"), nodesIn("a", "a", "a", "b"), local, nil},
		{"local, none there", network("b", "3"), six, local, map[string]Severity{`no replica in DataCenter "a"`: Error}},
		{"local, simple", simple("3"), six, local, map[string]Severity{"SimpleStrategy": Error}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r Report
			checker(c.change).checkKeyspace(&r, clusterInfo{nodes: c.nodes, keyspace: sysschema.Keyspace{Found: true, Durable: true, Replication: c.replication}})
			wantFindings(t, r, c.want)
		})
	}
	var r Report
	checker(nil).checkKeyspace(&r, clusterInfo{keyspace: sysschema.Keyspace{Found: true, Replication: map[string]string{"class": "Odd"}}})
	wantFindings(t, r, map[string]Severity{"durable_writes": Error})
	if len(r.Unchecked) != 1 || !strings.Contains(r.String(), "not checked: replication") {
		t.Errorf("an unknown strategy: %v", r)
	}
}

// soundTable is the table as CreateSchema makes it.
func soundTable(name string) sysschema.Table {
	t := sysschema.Table{SpeculativeRetry: "99p", ReadRepair: "BLOCKING", GCGrace: 864000, Columns: map[string]sysschema.Column{},
		Caching: map[string]string{"keys": "ALL", "rows_per_partition": "NONE"}, Compaction: map[string]string{"class": "LeveledCompactionStrategy"}}
	for c, info := range requiredColumns[name] {
		t.Columns[c] = info
	}
	return t
}

func TestCheckTable(t *testing.T) {
	for _, c := range []struct {
		name, table string
		spoil       func(*sysschema.Table)
		sound       bool
		want        map[string]Severity
	}{
		{"as created", cqlname.SessionTable, func(*sysschema.Table) {}, true, nil},
		{"default TTL", cqlname.OwnershipTable, func(t *sysschema.Table) { t.DefaultTTL = 60 }, true, map[string]Severity{"default_time_to_live is 60": Warning}},
		{"time windows", cqlname.OwnershipTable, func(t *sysschema.Table) { t.Compaction["class"] = "a.b.TimeWindowCompactionStrategy" }, true, map[string]Severity{"TimeWindow": Error}},
		{"missing and wrong columns", cqlname.OwnershipTable, func(t *sysschema.Table) {
			delete(t.Columns, "attempt")
			t.Columns["fence"] = sysschema.Column{Kind: "regular", Type: "int"}
		}, false, map[string]Severity{"column attempt is missing": Error, "column fence is regular int, not static bigint": Error}},
		{"a column too many", cqlname.MetaTable, func(t *sysschema.Table) { t.Columns["x"] = sysschema.Column{Kind: "regular", Type: "text"} }, true, map[string]Severity{"column x": Warning}},
		{"caches, read repair, speculation", cqlname.SessionTable, func(t *sysschema.Table) {
			t.Caching["rows_per_partition"], t.ReadRepair, t.SpeculativeRetry = "ALL", "NONE", "NEVER"
		}, true, map[string]Severity{"caching": Warning, "read_repair": Warning, "speculative_retry": Warning}},
		{"grace of sessions", cqlname.SessionTable, func(t *sysschema.Table) { t.GCGrace = 5 }, true, map[string]Severity{"gc_grace_seconds is 5": Warning}},
		{"grace of grants", cqlname.OwnershipTable, func(t *sysschema.Table) { t.GCGrace = 3600 }, true, map[string]Severity{"gc_grace_seconds is 3600": Warning}},
	} {
		t.Run(c.name, func(t *testing.T) {
			info := soundTable(c.table)
			c.spoil(&info)
			var r Report
			if got := checker(nil).checkTable(&r, clusterInfo{tables: map[string]sysschema.Table{c.table: info}}, c.table); got != c.sound {
				t.Errorf("sound: %v, want %v", got, c.sound)
			}
			wantFindings(t, r, c.want)
		})
	}
	var r Report
	if checker(nil).checkTable(&r, clusterInfo{}, cqlname.SessionTable) {
		t.Error("a missing table is sound")
	}
	wantFindings(t, r, map[string]Severity{"does not exist": Error})
	var f Finding
	if err := r.Err(); !errors.Is(err, ownership.ErrInvalid) || !errors.As(err, &f) || !strings.Contains(f.Remedy, "CreateSchema") {
		t.Errorf("%v; want a Finding that says what to do", r.Err())
	}
	if (Report{Nodes: nodesIn("a")}).Err() != nil {
		t.Error("nothing found, and yet an error")
	}
	for want, r := range map[string]Report{
		"nothing was checked\n":                  {},
		"1 node, no problems found\n":            {Nodes: nodesIn("a")},
		"2 nodes, no problems found\n":           {Nodes: nodesIn("a", "a")},
		"not checked: clocks of node 10.0.0.1\n": {Unchecked: []string{"clocks of node 10.0.0.1"}},
	} {
		if got := r.String(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestCheckNodes(t *testing.T) {
	a := checker(nil)
	ms := func(low, high int) sysschema.ClockOffset {
		return sysschema.ClockOffset{Low: time.Duration(low) * time.Millisecond, High: time.Duration(high) * time.Millisecond, Known: true}
	}
	node := func(i int, clock sysschema.ClockOffset, settings ...string) Node {
		n := nodesIn("a", "a", "a")[i]
		n.clock, n.Settings = clock, map[string]string{}
		for j := 0; j < len(settings); j += 2 {
			n.Settings[settings[j]] = settings[j+1]
		}
		return n
	}
	r := Report{Nodes: []Node{
		node(0, ms(-3, 4), "paxos_variant", "v2", "commitlog_sync", "batch", "cas_contention_timeout", "1800ms", "native_transport_timeout", "12s"),
		node(1, ms(700, 720), "paxos_variant", "v1_without_linearizable_reads", "commitlog_sync", "periodic", "cas_contention_timeout", "2s", "native_transport_timeout", "60s"),
		node(2, sysschema.ClockOffset{}, "paxos_variant", "v1", "cas_contention_timeout", "1800"),
	}}
	for _, n := range r.Nodes {
		a.checkNode(&r, n)
	}
	a.checkClocks(&r)
	a.checkPaxosVariants(&r)
	wantFindings(t, r, map[string]Severity{
		"10.0.0.1: paxos_variant is v1_without_linearizable_reads": Error,
		"10.0.0.1: commitlog_sync is periodic":                     Warning,
		"10.0.0.1: cas_contention_timeout is 2s":                   Warning,
		"10.0.0.1: native_transport_timeout is 1m0s":               Warning,
		"10.0.0.2: paxos_variant is v1":                            Warning,
		"differ by at least 696ms":                                 Error,
		"paxos_variant differs":                                    Warning,
	})
}

func TestVersions(t *testing.T) {
	for text, want := range map[string]sysschema.Version{"5.0.6": {Major: 5, Minor: 0}, "4.1.10-SNAPSHOT": {Major: 4, Minor: 1}, "4.0": {Major: 4, Minor: 0}, "6": {Major: 6, Minor: 0}, "x": {}} {
		if got := sysschema.ParseVersion(text); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
	s := clusterInfo{nodes: []Node{{Version: "5.0.6"}, {Version: "4.1.10"}, {Version: "5.1.0"}}}
	if got := s.oldest(); got != (sysschema.Version{Major: 4, Minor: 1}) {
		t.Errorf("oldest %v", got)
	}
	for v, want := range map[sysschema.Version]string{{Major: 4, Minor: 1}: "LeveledCompactionStrategy", {Major: 5, Minor: 0}: "UnifiedCompactionStrategy"} {
		for table, definition := range tableDefinitions(v) {
			cql := definition.statements("ks", table)[0]
			if !strings.Contains(cql, want) || !strings.Contains(cql, `"ks".`+table) {
				t.Errorf("%v: %q or the name is not in %s", v, want, cql)
			}
			for _, atDefault := range []string{"default_time_to_live", "caching", "speculative_retry", "read_repair"} {
				if strings.Contains(cql, atDefault) {
					t.Errorf("%v: %s is spelled out in %s", v, atDefault, cql)
				}
			}
		}
	}
	if got := createKeyspace("ks", map[string]int{"b": 2, "a'": 3}); !strings.Contains(got, `"ks" WITH replication = {'class': 'NetworkTopologyStrategy', 'a''': 3, 'b': 2}`) {
		t.Error(got)
	}
	if got := AddColumns("ks", "T"); got != `ALTER TABLE "ks"."T" ADD IF NOT EXISTS (fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC)` {
		t.Error(got)
	}
}

func TestOldVersionRemedy(t *testing.T) {
	for version, want := range map[string]string{"3.0.8": "ScyllaDB", "3.11.4": "upgrade every node"} {
		var r Report
		checkVersion(&r, sysschema.ParseVersion(version))
		if err := r.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("version %s: got %v, want an error with %q", version, err, want)
		}
	}
}
