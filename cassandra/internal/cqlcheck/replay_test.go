package cqlcheck

import (
	"strings"
	"testing"
)

func TestWithTimestamp(t *testing.T) {
	for _, c := range []struct {
		cql, want string
		marker    int
	}{
		{`INSERT INTO t (a, b) VALUES (?, (set<int>) {}); -- x`, `INSERT INTO k.t (a, b) VALUES (?, (set<int>) {}) USING TIMESTAMP ?`, 1},
		{`insert into x.t json :doc default unset using ttl ?`, `insert into x.t json :doc default unset using TIMESTAMP ? AND ttl ?`, 1},
		{`UPDATE"set" SET a = 'using' WHERE b = ?`, `UPDATE k."set" USING TIMESTAMP ? SET a = 'using' WHERE b = ?`, 0},
		{`UPDATE t USING TTL 5 SET a = ? WHERE b = ?`, `UPDATE k.t USING TIMESTAMP ? AND TTL 5 SET a = ? WHERE b = ?`, 0},
		{`DELETE"from"[?] FROM t WHERE b IN ?`, `DELETE "from"[?] FROM k.t USING TIMESTAMP ? WHERE b IN ?`, 1},
	} {
		s, err := Parse(c.cql)
		if err == nil {
			s, err = Parse(s.Qualified("k"))
		}
		if err == nil {
			s, err = s.WithTimestamp()
		}
		if err != nil || strings.Join(strings.Fields(s.Text), " ") != c.want || s.Timestamp.Marker != c.marker {
			t.Errorf("%s: got %+v, %v", c.cql, s, err)
		}
	}
}
