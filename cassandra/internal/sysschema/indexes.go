package sysschema

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// maxSAITerm is the default of sai_string_term_size_fail_threshold.
const maxSAITerm = 8 << 10

type indexRow struct{ options map[string]string }

var indexedParts = map[string][]string{"full": {"%s"}, "keys": {"key(%s)"}, "values": {"value(%s)"}, "entries": {"key(%s)", "value(%s)"}}

// ReadIndexLimits returns the size of the largest value that the server accepts in each indexed column. The elements
// of a collection c are named like their bind markers: key(c) and value(c).
func (a Reader) ReadIndexLimits(ctx context.Context, keyspace, table string) (map[string]int, error) {
	res, err := Read(ctx, a, cqlclient.Route{}, cqlclient.One, func(r *indexRow) map[string]any { return map[string]any{"options": &r.options} },
		cqlclient.Statement{CQL: "SELECT options FROM system_schema.indexes WHERE keyspace_name = ? AND table_name = ?", Args: []any{keyspace, table}})
	limits := map[string]int{}
	for _, index := range res.Rows {
		limit := math.MaxUint16
		if class := strings.ToLower(index.options["class_name"]); class == "sai" || strings.HasSuffix(class, "storageattachedindex") {
			limit = maxSAITerm
		} else if class != "" {
			continue
		}
		kind, column, ok := strings.Cut(strings.TrimSuffix(index.options["target"], ")"), "(")
		if !ok {
			kind, column = "full", kind
		}
		for _, format := range indexedParts[kind] {
			part := fmt.Sprintf(format, strings.Trim(column, `"`))
			limits[part] = min(limit, cmp.Or(limits[part], limit))
		}
	}
	return limits, err
}
