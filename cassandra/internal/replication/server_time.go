package replication

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Each reading of the replication also returns the node's time, so claims get a second clock without a request of their own.

// serverTime is a node's time, and when its request was sent by the guard's clock.
type serverTime struct{ time, sent time.Time }

// ServerTime returns the time of the node that answered the last reading. It errs on the late side, by at most the duration of that
// reading and a millisecond. It returns the zero time if the keyspace is missing.
//
// It sends a request if there is no reading, or if an old one is behind this process's clock: the node's may have been corrected since.
func (g *Guard) ServerTime(ctx context.Context, route cqlclient.Route) (time.Time, error) {
	if now, age := g.estimateServerTime(); age < maxAge || time.Since(now) < maxAge {
		return now, nil
	}
	_, err := g.read(ctx, route)
	now, _ := g.estimateServerTime()
	return now, err
}

// estimateServerTime also returns the age of the reading.
func (g *Guard) estimateServerTime() (now time.Time, age time.Duration) {
	last := g.serverTime.Load()
	if last == nil {
		return time.Time{}, maxAge
	}
	age = g.clock.Now().Sub(last.sent)
	return last.time.Add(age + time.Millisecond), age // The node truncates its time to milliseconds.
}
