package main

import (
	"context"
	"fmt"
	"net/http"
	"sync"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// counters is one shard's state during one tenure.
type counters struct {
	tenure *ownership.Tenure
	writer *cassandra.Writer

	mu     sync.Mutex
	values map[string]int64
	failed error // set once values may differ from the table
}

// load fences out the previous owner, and then reads the shard's partition.
func load(ctx context.Context, table *cassandra.Fence, t *ownership.Tenure) (*counters, error) {
	writer, err := table.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return nil, err
	}
	c := &counters{tenure: t, writer: writer, values: map[string]int64{}}
	rows := writer.Query(ctx, "SELECT name, value FROM counters WHERE shard = ?", t.Resource()).Iter()
	var name string
	var value int64
	for rows.Scan(&name, &value) {
		c.values[name] = value
	}
	return c, rows.Close()
}

func counterName(r *http.Request) string { return r.PathValue("name") }

// increment runs on the shard's owner. The mutex excludes this process's other requests, and the fence other processes.
func increment(w http.ResponseWriter, r *http.Request, c *counters) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed != nil {
		return c.failed
	}
	name := counterName(r)
	value := c.values[name] + 1
	update := cassandra.CQL("UPDATE counters SET value = ? WHERE shard = ? AND name = ?", value, c.tenure.Resource(), name)
	// Under the request's context, a client that disconnects would leave the outcome unknown.
	if _, err := c.writer.Write(c.tenure.CommitContext(), update); err != nil {
		c.failed = fmt.Errorf("%w: %w", shard.ErrReload, err) // The write may have been applied.
		return c.failed
	}
	c.values[name] = value
	fmt.Fprintf(w, "%d (%s on %s)\n", value, c.tenure.Resource(), c.tenure.Owner().Name)
	return nil
}
