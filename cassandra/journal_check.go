package cassandra

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// minGCGrace leaves a wide margin over applyWindow, for a process that is paused in the middle of a request.
const minGCGrace = time.Hour

// Check is [Fence.Check] for the keyspaces of the journal and of its tables. It also reports a table whose
// gc_grace_seconds is short enough for a paused owner to resurrect deleted rows.
//
// Check samples up to 2,000 rows of each table for write timestamps in the future, which would override the journal's writes.
func (j *Journal) Check(ctx context.Context) (Report, error) {
	if err := checkContext(ctx); err != nil {
		return Report{}, err
	}
	keyspaces, err := j.readKeyspaces(ctx)
	if err != nil {
		return Report{}, err
	}
	r := j.checkCluster(ctx, keyspaces)
	for _, name := range j.tables {
		s := keyspaces[name.Keyspace]
		if err := j.checkTarget(ctx, s, name); err != nil {
			return Report{}, err
		}
		j.checkTimestamps(ctx, &r, name, s.tables[name.Name])
	}
	r.sort()
	return r, nil
}

// checkCluster is the part of Check that reads no rows of the application.
func (j *Journal) checkCluster(ctx context.Context, keyspaces map[string]clusterInfo) Report {
	r := j.log.checkCluster(ctx, keyspaces[j.cfg.Keyspace])
	for _, keyspace := range slices.Sorted(maps.Keys(keyspaces)) {
		if keyspace != j.cfg.Keyspace {
			j.adminOf(keyspace).checkKeyspace(&r, keyspaces[keyspace])
		}
	}
	for _, name := range j.tables {
		grace := keyspaces[name.Keyspace].tables[name.Name].GCGrace
		if time.Duration(grace)*time.Second < minGCGrace {
			r.add(Warning, "table "+name.String(), fmt.Sprintf("gc_grace_seconds is %d", grace),
				"an owner that is paused for longer can resurrect deleted rows", "raise it to at least 3600, unless rows are never deleted")
		}
	}
	r.sort()
	return r
}

// maxTimestampLead is how far ahead of one server the journal's own timestamps can be, including the skew between servers.
const maxTimestampLead = maxClockLead + time.Second

// checkTimestamps looks for cells whose write timestamp is in the future.
func (j *Journal) checkTimestamps(ctx context.Context, r *Report, name binder.TableName, t sysschema.Table) {
	a := j.log.admin()
	newest, sampleErr := a.NewestWrite(ctx, name.Quoted(), t)
	offset, _, clockErr := a.ReadClock(ctx, cqlclient.Route{})
	if err := cmp.Or(sampleErr, clockErr); err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("write timestamps in table %v: %v", name, err))
	}
	written := time.UnixMicro(newest.Timestamp)
	if clockErr != nil || time.Until(written) <= offset.High+maxTimestampLead {
		return
	}
	r.add(Error, "table "+name.String(),
		fmt.Sprintf("a value of column %s has a write timestamp in the future, %s", newest.Column, written.UTC().Format(time.RFC3339)),
		"Cassandra ignores the journal's writes to such a cell until then",
		"stop the writer whose clock is ahead and wait until that time, or copy the rows to a new table")
}
