package sysschema

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// The sample of a table has its first rows, and the first row of its first partitions. Partitions are in the order of their
// hashes, so those are a random choice.
var sampleClauses = []string{"PER PARTITION LIMIT 1 LIMIT 1000", "LIMIT 1000"}

// Write is the write timestamp of a cell.
type Write struct {
	Column    string
	Timestamp int64
}

// NewestWrite returns the cell with the highest timestamp in a sample of a table. After an error, it returns the highest so far.
// It reads non-frozen collections and user-defined types only where the server has MAXWRITETIME, which came with Cassandra 5.
func (a Reader) NewestWrite(ctx context.Context, quotedName string, t Table) (newest Write, _ error) {
	var singleCell, multiCell []string
	for _, name := range slices.Sorted(maps.Keys(t.Columns)) {
		switch c := t.Columns[name]; {
		case c.Kind != "regular" && c.Kind != "static":
		case singleCellType.MatchString(c.Type):
			singleCell = append(singleCell, name)
		default:
			multiCell = append(multiCell, name)
		}
	}
	clauses := sampleClauses
	if len(t.Clustering) == 0 {
		clauses = clauses[1:]
	}
	for _, clause := range clauses {
		from := quotedName + " " + clause
		err := a.sample(ctx, &newest, "maxwritetime", slices.Concat(singleCell, multiCell), from)
		if cause := cqlclient.CauseOf(err); cause == cqlclient.CauseUnknownName || cause == cqlclient.CauseStatement {
			err = a.sample(ctx, &newest, "writetime", singleCell, from)
		}
		if err != nil {
			return newest, cqlclient.Explain(err)
		}
	}
	return newest, nil
}

var singleCellType = regexp.MustCompile(`^(frozen<|vector<|` + cqlcheck.NativeType + `$)`)

// samplePageSize is small because the server reads the whole values, not only their timestamps.
const samplePageSize = 100

// sample raises newest to the highest timestamp in the given columns. It takes at most as long as one request with its retries.
func (a Reader) sample(ctx context.Context, newest *Write, function string, columns []string, from string) error {
	if len(columns) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cqlclient.Attempts*a.Timeout)
	defer cancel()
	selectors := make([]string, len(columns))
	for i, name := range columns {
		selectors[i] = fmt.Sprintf("%s(%s) AS t%d", function, cqlclient.Quote(name), i)
	}
	destinations := func(row *[]int64) map[string]any {
		*row = make([]int64, len(columns))
		to := map[string]any{}
		for i := range columns {
			to[fmt.Sprint("t", i)] = &(*row)[i]
		}
		return to
	}
	query := cqlclient.Statement{CQL: "SELECT " + strings.Join(selectors, ", ") + " FROM " + from, PageSize: samplePageSize}
	for row, err := range cqlclient.Scan(ctx, a.Client, a.Timeout, destinations, query) {
		if err != nil {
			return err
		}
		for i, timestamp := range row {
			if timestamp > newest.Timestamp {
				*newest = Write{columns[i], timestamp}
			}
		}
	}
	return nil
}
