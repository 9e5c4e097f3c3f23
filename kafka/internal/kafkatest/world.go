package kafkatest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// World is kfake on a network within the process, for a bubble of testing/synctest.
//
// kfake is more lenient than brokers: it has no in-sync replicas and loses no tail,
// and of a group it keeps all that a broker does, but on one clock.
//
// It miscounts who has joined once a member joins again, or is gone, while its SyncGroup
// waits for the leader's: as after a cut. That rebalance ends by its timeout alone, which
// begins anew with each JoinGroup, so a group may never be stable again. No broker does that.
type World struct {
	T       testing.TB
	Net     kfake.VirtualNetwork
	Cluster *kfake.Cluster
	Dial    Dialer // A test may wrap it before it starts a process.
}

// NewWorld starts three brokers with the topic "work".
func NewWorld(t testing.TB, partitions int, opts ...kfake.Opt) *World {
	t.Helper()
	w := &World{T: t}
	w.Dial = w.Net.DialContext
	opts = append([]kfake.Opt{
		kfake.NumBrokers(3), kfake.Ports(9001, 9002, 9003), kfake.ListenFn(w.Net.Listen), kfake.SeedTopics(int32(partitions), "work"),
	}, opts...)
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	w.Cluster = c
	return w
}

// Ctx returns a context that ends with the test, or after ten minutes.
func (w *World) Ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	w.T.Cleanup(cancel)
	return ctx
}

// Opts returns the options of a client that reaches the brokers through dial.
func (w *World) Opts(dial Dialer) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(w.Cluster.ListenAddrs()...), kgo.Dialer(dial), kgo.DisableClientMetrics()}
}

// Until waits for a condition.
func (w *World) Until(what string, cond func() bool) {
	w.T.Helper()
	testutil.Until(w.T, 2*time.Minute, what, cond)
}

// Admin returns an admin client of no process.
func (w *World) Admin() *kadm.Client {
	cl, err := kgo.NewClient(w.Opts(w.Net.DialContext)...)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

// Client returns a client of no process.
func (w *World) Client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(w.Opts(w.Dial), opts...)...)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(cl.Close)
	return cl
}

// WorkerOpts returns the options of a Worker that runs in a process.
func (w *World) WorkerOpts(p *Process) []kgo.Opt {
	return append(w.Opts(p.Link.Dialer(w.Net.DialContext)), kgo.FetchMaxWait(100*time.Millisecond))
}
