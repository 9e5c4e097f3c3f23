package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

// counters is one shard's state during one tenure.
type counters struct {
	tenure *ownership.Tenure
	writer *cassandra.Writer

	mu     sync.Mutex
	byName map[string]*counter
}

// counter has its own lock, so that the writer can put the writes of different counters in one batch.
type counter struct {
	mu     sync.Mutex
	value  int64
	failed error // set once value may differ from the table
}

// load fences out the previous owner, and then reads the shard's partition.
func load(ctx context.Context, table *cassandra.Fence, t *ownership.Tenure) (*counters, error) {
	writer, err := table.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return nil, err
	}
	c := &counters{tenure: t, writer: writer, byName: map[string]*counter{}}
	rows := writer.Query(ctx, "SELECT name, value FROM counters WHERE shard = ?", t.Resource()).Iter()
	var name string
	var value int64
	for rows.Scan(&name, &value) {
		c.byName[name] = &counter{value: value}
	}
	return c, rows.Close()
}

func (c *counters) get(name string) *counter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] == nil {
		c.byName[name] = new(counter)
	}
	return c.byName[name]
}

func counterName(r *http.Request) string { return r.PathValue("name") }

// increment runs on the shard's owner. The lock excludes this process's other requests, and the fence other processes.
func increment(w http.ResponseWriter, r *http.Request, state *counters) error {
	name := counterName(r)
	c := state.get(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed != nil {
		return c.failed
	}
	t := state.tenure
	update := cassandra.CQL("UPDATE counters SET value = ? WHERE shard = ? AND name = ?", c.value+1, t.Resource(), name)
	// Under the request's context, a client that disconnects would leave the outcome unknown.
	verdict, err := state.writer.Write(t.CommitContext(), update)
	if verdict == fence.Unknown || errors.Is(err, cassandra.ErrRival) || errors.Is(err, cassandra.ErrFenceGone) {
		c.failed = fmt.Errorf("%w: %w", shard.ErrReload, err) // The next load takes over again, and reads what was stored.
		return c.failed
	}
	if err != nil {
		return err
	}
	c.value++
	fmt.Fprintf(w, "%d (%s on %s)\n", c.value, t.Resource(), t.Owner().Name)
	return nil
}
