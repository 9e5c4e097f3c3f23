//go:build linux

package journal

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// warningDialer counts the servers' warnings about batches, which they also send to the client. gocql drops them for a batch.
type warningDialer struct{ warnings atomic.Int64 }

func (d *warningDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return warningConn{conn, d}, err
}

type warningConn struct {
	net.Conn
	d *warningDialer
}

func (c warningConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.d.warnings.Add(int64(bytes.Count(p[:n], []byte("Batch for ")) + bytes.Count(p[:n], []byte("Unlogged batch covering"))))
	return n, err
}

func TestBatchesCauseNoWarning(t *testing.T) {
	var columns, definitions []string
	for i := range 40 {
		columns = append(columns, fmt.Sprint("c", i))
		definitions = append(definitions, fmt.Sprint("c", i, " text"))
	}
	f := newFixture(t, "CREATE TABLE ks.t (k int, n bigint, s set<int>, m map<int, text>, "+strings.Join(definitions, ", ")+", PRIMARY KEY (k, n))")
	var dialer warningDialer
	db, err := connect(f.cluster.Addresses(), f.keyspace, &dialer)
	testutil.Must(f, err)
	defer db.Close()
	w := f.takeOver(f.journal(db, "t"), 1)

	wide := "INSERT INTO t (k, n, " + strings.Join(columns, ", ") + ") VALUES (?, 1" + strings.Repeat(", ?", len(columns)) + ")"
	numbers := make([]int, 30)
	entries := map[int]string{}
	for i := range numbers {
		numbers[i] = i
		entries[i/2] = "x"
	}
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
	for name, c := range map[string]struct {
		rows   int
		text   string
		values []any
	}{
		"40 empty columns": {2000, wide, make([]any, len(columns))},
		"one small write":  {8, wide, make([]any, len(columns))},
		"1 kB":             {200, "UPDATE t USING TTL 1000 SET c0 = ? WHERE k = ? AND n = 1", []any{strings.Repeat("x", 1150)}},
		"bound set":        {200, "UPDATE t SET s = ? WHERE k = ? AND n = 1", []any{numbers}},
		"bound map":        {200, "UPDATE t SET m = m + ? WHERE k = ? AND n = 1", []any{entries}},
		"literal set":      {200, "UPDATE t SET s = {" + list + "} WHERE k = ? AND n = 1", nil},
		"literal rows":     {200, "UPDATE t SET c0 = '' WHERE k = ? AND n IN (" + list[:40] + "9)", nil},
		"bound rows":       {200, "DELETE FROM t WHERE n IN ? AND k = ?", []any{numbers}},
	} {
		var stmts []cassandra.Statement
		for k := range c.rows {
			args := append(c.values[:len(c.values):len(c.values)], k)
			if c.text == wide {
				args = append([]any{k}, c.values...)
			}
			stmts = append(stmts, cassandra.CQL(c.text, args...))
		}
		_, err := w.Write(t.Context(), stmts...)
		testutil.Must(f, err)
		if n := dialer.warnings.Swap(0); n > 0 {
			t.Errorf("%s: %d warnings", name, n)
		}
	}

	control := db.NewBatch(gocql.UnloggedBatch)
	for k := range 2 {
		control.Query("UPDATE "+f.keyspace+".t SET c0 = ? WHERE k = ? AND n = 1", strings.Repeat("x", 3000), k)
	}
	if testutil.Must(f, db.ExecuteBatch(control)); dialer.warnings.Load() == 0 {
		t.Error("the test does not see warnings")
	}
}
