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
// reading and a millisecond. It sends a request only if there has been no reading, and returns the zero time if the keyspace is missing.
func (g *Guard) ServerTime(ctx context.Context, route cqlclient.Route) (time.Time, error) {
	if g.serverTime.Load() == nil {
		if _, err := g.read(ctx, route); err != nil {
			return time.Time{}, err
		}
	}
	last := g.serverTime.Load()
	if last == nil {
		return time.Time{}, nil
	}
	elapsed := g.clock.Now().Sub(last.sent)
	return last.time.Add(elapsed + time.Millisecond), nil // The node truncates its time to milliseconds.
}
