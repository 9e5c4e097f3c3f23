package slow

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// ttl is the default of ownership.Timing.TTL.
const ttl = 15 * time.Second

// These are the round trips between the sites of one region, and of one continent.
const (
	regional    = 30 * time.Millisecond
	continental = 80 * time.Millisecond
)

// A fixture is one test's use of the cluster. It ends the test's goroutines and clients.
type fixture struct {
	t        testing.TB
	cluster  *cluster.Cluster
	keyspace string

	ctx     context.Context // It ends when the fixture stops.
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newFixture returns a fixture on three nodes, which have the given round trip between them.
func newFixture(t testing.TB, roundTrip time.Duration) *fixture {
	f := newFixtureOn(t, cluster.Cassandra{Nodes: 3, Relay: true})
	f.setRoundTrip(roundTrip)
	return f
}

func newFixtureOn(t testing.TB, servers cluster.Cassandra) *fixture {
	f := &fixture{t: t, cluster: servers.ForTest(t), keyspace: cluster.RunName("slow")}
	f.ctx, f.cancel = context.WithCancel(t.Context())
	t.Cleanup(f.stop)
	f.prepareKeyspace()
	return f
}

// stop returns when all goroutines of the fixture have ended, and all its clients are closed.
func (f *fixture) stop() {
	f.cancel()
	f.running.Wait()
}

func (f *fixture) setRoundTrip(d time.Duration) {
	testutil.Must(f.t, f.cluster.SetRoundTrip(d))
}

// newLink returns a link for the paths of clients.
func (f *fixture) newLink(cfg slowlink.Config) *slowlink.Link {
	link := slowlink.New(f.t, cfg)
	f.t.Cleanup(f.stop) // The clients must close before their link does.
	return link
}

// background runs work until the fixture stops. An error before that fails the test.
func (f *fixture) background(work func(context.Context) error) {
	f.running.Go(func() {
		err := work(f.ctx)
		if err != nil && f.ctx.Err() == nil {
			f.t.Error(err)
		}
	})
}

var lastName atomic.Int64

// uniqueName returns a name that no other test, and no repetition of this one, uses.
func uniqueName(prefix string) string {
	return fmt.Sprintf("%s_%d", prefix, lastName.Add(1))
}
