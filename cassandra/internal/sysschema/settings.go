package sysschema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// settingRow holds a row of system_views.settings, or a server's time.
type settingRow struct {
	name, value *string
	millis      *int64
}

func (r *settingRow) destinations() map[string]any {
	return map[string]any{"name": &r.name, "value": &r.value, "millis": &r.millis}
}

// ReadSettings returns the named settings of one node, and that node's id.
func (a Reader) ReadSettings(ctx context.Context, r cqlclient.Route, names ...string) (map[string]string, string, error) {
	res, err := Read(ctx, a, r, cqlclient.One, (*settingRow).destinations,
		cqlclient.Build(qb.Select("system_views.settings").Columns("name", "value").Where(qb.In("name"))).Bind(cqlclient.Values{"name": names}))
	if cqlclient.CauseOf(err) == cqlclient.CauseDenied {
		err = fmt.Errorf("%w; GRANT SELECT ON system_views.settings to this user", cmp.Or(errors.Unwrap(err), err))
	}
	if err != nil {
		return nil, "", err
	}
	found := map[string]string{}
	for _, row := range res.Rows {
		found[cqlclient.OrZero(row.name)] = cqlclient.OrZero(row.value)
	}
	return found, res.Host, nil
}

// ParseDuration parses a setting such as 1800ms or 12s. Before Cassandra 4.1 it is a plain number of milliseconds.
func ParseDuration(s string) (time.Duration, bool) {
	if n, err := strconv.Atoi(s); err == nil {
		return time.Duration(n) * time.Millisecond, true
	}
	d, err := time.ParseDuration(s)
	return d, err == nil
}

// MaxWriteBytes returns the size of the largest write that the server accepts, less a margin for its own encoding.
// It assumes Cassandra's default for a setting that it cannot read.
func (a Reader) MaxWriteBytes(ctx context.Context) int {
	const mutation, frame = "max_mutation_size", "native_transport_max_frame_size"
	found, _, _ := a.ReadSettings(ctx, cqlclient.Route{}, mutation, frame)
	size := func(name string) int { return cmp.Or(parseSize(found[name]), 16<<20) }
	return min(size(mutation), size(frame)) / 16 * 15
}

// parseSize parses a setting such as 8KiB. It returns 0 for a setting without a value.
func parseSize(setting string) int {
	var n int
	var unit string
	_, _ = fmt.Sscanf(setting, "%d%s", &n, &unit)
	return n * map[string]int{"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}[unit]
}
