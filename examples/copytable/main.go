// Copytable copies a Cassandra table's rows and TTLs, but not their write timestamps, into an empty table with the same columns. A journal
// can then adopt a table whose timestamps lie in the future. docs/operations/upgrading.md has the steps and the limits.
//
//	go run ./copytable HOST KEYSPACE OLD_TABLE NEW_TABLE
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
)

// concurrency is the number of rows that are written at once.
const concurrency = 32

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: copytable HOST KEYSPACE OLD_TABLE NEW_TABLE")
	}
	keyspace, from, to := os.Args[2], os.Args[3], os.Args[4]
	cluster := gocql.NewCluster(os.Args[1]) // Add your login and TLS settings here.
	cluster.Timeout = time.Minute
	session, err := cassandra.Connect(context.Background(), cluster, cassandra.Config{Keyspace: keyspace})
	check(err)

	columns := readColumns(session, keyspace, from)
	selectors, targets := selection(columns)
	query := session.Query("SELECT " + strings.Join(selectors, ", ") + " FROM " + quote(keyspace) + "." + quote(from))
	rows := query.Consistency(gocql.All).PageSize(concurrency).Iter()

	target := table{session: session, name: quote(keyspace) + "." + quote(to)}
	queue := make(chan []column)
	var writers sync.WaitGroup
	for range concurrency {
		writers.Go(func() {
			for row := range queue {
				target.copyRow(row)
			}
		})
	}
	copied := 0
	for ; rows.Scan(targets...); copied++ {
		target.copyStatics(columns) // Concurrent writes of one static list could merge their elements.
		queue <- slices.Clone(columns)
	}
	close(queue)
	writers.Wait()
	check(rows.Close())
	fmt.Println("copied", copied, "rows")
}

// raw is a value in Cassandra's own encoding. Only null is nil.
type raw []byte

func (r raw) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return r, nil }

func (r *raw) UnmarshalCQL(_ gocql.TypeInfo, data []byte) error {
	*r = bytes.Clone(data)
	return nil
}

// column is a column's definition, and its value in one row.
type column struct {
	name, kind, cqlType string
	value               raw
	ttl                 int // 0 means never.
}

// isTuple reports whether the value travels as JSON, because gocql cannot pass a tuple as bytes.
func (c column) isTuple() bool {
	return strings.HasPrefix(strings.TrimPrefix(c.cqlType, "frozen<"), "tuple<")
}

func (c column) isNull() bool { return c.value == nil || c.isTuple() && string(c.value) == "null" }

func (c column) marker() string {
	if c.isTuple() {
		return "fromJson(?)"
	}
	return "?"
}

func readColumns(session *gocql.Session, keyspace, table string) (columns []column) {
	const query = `SELECT column_name, kind, type FROM system_schema.columns WHERE keyspace_name = ? AND table_name = ?`
	rows := session.Query(query, keyspace, table).Consistency(gocql.One).Iter()
	for c := (column{}); rows.Scan(&c.name, &c.kind, &c.cqlType); {
		c.name = quote(c.name)
		columns = append(columns, c)
	}
	check(rows.Close())
	if len(columns) == 0 {
		log.Fatalf("there is no table %s.%s", keyspace, table)
	}
	return columns
}

var hasOneTTL = regexp.MustCompile(`^(frozen|tuple|vector)<|^(ascii|blob|boolean|date|decimal|double|duration|float|inet|text|time|timestamp|(time)?uuid|(big|small|tiny|var)?int)$`)

// selection returns what to select, and where in columns to scan it.
func selection(columns []column) (selectors []string, targets []any) {
	for i, c := range columns {
		selector := c.name
		if c.isTuple() {
			selector = "toJson(" + c.name + ")"
		}
		selectors = append(selectors, selector)
		targets = append(targets, &columns[i].value)
		if (c.kind == "regular" || c.kind == "static") && hasOneTTL.MatchString(c.cqlType) {
			selectors = append(selectors, "TTL("+c.name+")")
			targets = append(targets, &columns[i].ttl)
		}
	}
	return selectors, targets
}

type table struct {
	session *gocql.Session
	name    string
}

func (t table) copyStatics(row []column) {
	for _, c := range slices.DeleteFunc(ofKind(row, "static"), column.isNull) {
		t.setValue(ofKind(row, "partition_key"), c)
	}
}

// copyRow writes each regular value with its own TTL, and then the key with the longest one.
func (t table) copyRow(row []column) {
	clustering := ofKind(row, "clustering")
	if slices.ContainsFunc(clustering, column.isNull) { // The partition has only static values.
		return
	}
	key := slices.Concat(ofKind(row, "partition_key"), clustering)
	values := slices.DeleteFunc(ofKind(row, "regular"), column.isNull)
	for _, c := range values {
		t.setValue(key, c)
	}
	t.insertKey(key, longestTTL(values))
}

func ofKind(row []column, kind string) []column {
	return slices.DeleteFunc(slices.Clone(row), func(c column) bool { return c.kind != kind })
}

func longestTTL(values []column) (longest int) {
	for _, c := range values {
		if c.ttl == 0 {
			return 0
		}
		longest = max(longest, c.ttl)
	}
	return longest
}

func (t table) setValue(key []column, c column) {
	var conditions []string
	args := []any{c.ttl, c.value}
	for _, k := range key {
		conditions = append(conditions, k.name+" = "+k.marker())
		args = append(args, k.value)
	}
	t.write(fmt.Sprintf("UPDATE %s USING TTL ? SET %s = %s WHERE %s", t.name, c.name, c.marker(), strings.Join(conditions, " AND ")), args)
}

func (t table) insertKey(key []column, ttl int) {
	var names, markers []string
	var args []any
	for _, k := range key {
		names = append(names, k.name)
		markers = append(markers, k.marker())
		args = append(args, k.value)
	}
	t.write(fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s) USING TTL ?", t.name, strings.Join(names, ", "), strings.Join(markers, ", ")), append(args, ttl))
}

// write uses the server's timestamp, so this host's clock does not matter.
func (t table) write(cql string, args []any) {
	check(t.session.Query(cql, args...).Consistency(gocql.All).DefaultTimestamp(false).Exec())
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
