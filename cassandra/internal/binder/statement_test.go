package binder

import (
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// What a text tells about the rows that a statement changes. Where it is in doubt,
// the statement is alone.
func TestShapeOf(t *testing.T) {
	table := &Table{Table: sysschema.Table{Partition: []string{"id"}, Clustering: []string{"k", "l"},
		Columns: map[string]sysschema.Column{"id": {}, "k": {}, "l": {}, "v": {}, "total": {Kind: "static"}}}}
	analyze := func(parsed *cqlcheck.Statement, markers []gocql.ColumnInfo) *Statement {
		s := &Statement{Statement: parsed, Target: table, markers: markers}
		s.analyze()
		return s
	}
	types := map[string]gocql.Type{"l": gocql.TypeText, "d": gocql.TypeDecimal}
	for _, c := range []struct {
		cql, args string
		want      string // "row", "static" or both; else alone
	}{
		{"INSERT INTO t (id, k, l, v) VALUES (?, ?, ?, ?)", "id k l v", "row"},
		{"INSERT INTO t (l, v, id, k) VALUES (?, 'IF', ?, ?) USING TTL ?", "l id k [ttl]", "row"},
		{"UPDATE t SET v = ? WHERE id = ? AND k = ? AND l = ?", "v id k l", "row"},
		{"UPDATE t SET v = ?, total = ? WHERE id = ? AND k = ? AND l = ?", "v total id k l", "row static"},
		{"UPDATE t SET total = ? WHERE id = ?", "total id", "static"},
		{"DELETE total FROM t WHERE id = ?", "id", "static"},
		{"DELETE FROM t WHERE id = ? AND k = ? AND l = ?", "id k l", "row"},
		{"DELETE FROM t WHERE id = ? AND k = ?", "id k", "alone"},
		{"DELETE FROM t WHERE id = ? AND k = ? AND l > ?", "id k l", "alone"},
		{"UPDATE t SET total = 1 WHERE id = 'x'", "", "alone"},
		{"UPDATE t SET v = ? WHERE id = ? AND k = 1 AND l = ?", "v id l", "alone"},
		{"UPDATE t SET v = ? WHERE id = ? AND k = ? AND l = ? IF v = ?", "v id k l v", "alone"},
		{"INSERT INTO t (id, k, l) VALUES (?, ?, ?) IF NOT EXISTS", "id k l", "alone"},
		{"INSERT INTO t (id, k, l, v) VALUES (:id, :v, :l, :k)", "id v l k", "row"},
		{"DELETE FROM t WHERE id = ? AND k = ? AND (l) = (?)", "id k l", "row"},
		{"UPDATE t SET v = ? WHERE id = ? AND k = ? AND l = ? AND l = ?", "v id k l l", "alone"},
	} {
		info := gocql.QueryInfo{}
		for _, name := range strings.Fields(c.args) {
			info.Args = append(info.Args, gocql.ColumnInfo{Name: name, TypeInfo: cqldriver.Native(types[name])})
		}
		for i, a := range info.Args {
			if types[a.Name] == 0 {
				info.Args[i].TypeInfo = cqldriver.Native(gocql.TypeInt)
			}
		}
		sh := analyze(parse(t, c.cql), info.Args)
		var got []string
		if sh.Row != nil {
			got = append(got, "row")
		}
		if sh.Static {
			got = append(got, "static")
		}
		if sh.Unbatchable {
			got = []string{"alone"}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s\n  is %q, want %q", c.cql, got, c.want)
		}
	}
	// 1.0 and 1.00 are one row, of different bytes.
	table.Clustering = []string{"d"}
	info := gocql.QueryInfo{Args: []gocql.ColumnInfo{
		{Name: "id", TypeInfo: cqldriver.Native(gocql.TypeText)}, {Name: "d", TypeInfo: cqldriver.Native(gocql.TypeDecimal)}}}
	if !analyze(parse(t, "INSERT INTO t (id, d) VALUES (?, ?)"), info.Args).Unbatchable {
		t.Error("a row under a decimal is told by its bytes")
	}
}

func parse(t *testing.T, cql string) *cqlcheck.Statement {
	t.Helper()
	s, err := cqlcheck.Parse(cql)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
