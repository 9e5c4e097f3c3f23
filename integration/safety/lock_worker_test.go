//go:build linux

package safety_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// locker is the part of a worker that locks its fleet's one lock, and asks again as soon as it has released it. It
// has its own session and proxy, so that faults of single requests reach both workloads.
type locker struct {
	workerSpec
	own    ownership.Ownership
	proxy  *faultproxy.Network
	write  faultproxy.Rule // matches the requests that acquire and release
	parent *child.Teller
	linger atomic.Bool // the next turn is long enough to freeze the worker in it
}

func (s workerSpec) lockName() string { return s.Set + "-lock" }

func newLocker(ctx context.Context, spec workerSpec, parent *child.Teller) (*locker, error) {
	c := &locker{workerSpec: spec, parent: parent}
	if spec.Brokers == nil {
		return c, c.openCassandra(ctx)
	}
	return c, c.openKafka(ctx)
}

func (c *locker) openCassandra(ctx context.Context) error {
	db, proxy, err := c.connect(ctx)
	if err != nil {
		return err
	}
	c.proxy = proxy
	c.write = faultproxy.Rule{Table: cqlname.OwnershipTable, Conditional: true}
	c.own, err = cassandra.New(ctx, db, c.cassandraConfig())
	return err
}

func (c *locker) openKafka(ctx context.Context) (err error) {
	c.proxy, err = faultproxy.New(faultproxy.NewKafka(), c.Brokers...)
	if err != nil {
		return err
	}
	c.write = faultproxy.Rule{Ops: "Produce"}
	cfg := kafka.Config{Group: c.lockName(), Owner: c.owner(), Timing: ownership.Timing{TTL: ttl}, SessionFile: c.SessionFile}
	if err := kafka.CreateClaimsTopic(ctx, cfg, kgo.SeedBrokers(c.Brokers...)); err != nil {
		return err
	}
	c.own, err = kafka.New(ctx, cfg, kgo.SeedBrokers(c.Brokers...), kgo.Dialer(c.proxy.DialContext))
	return err
}

// run takes turns until ctx ends, and then closes the Ownership.
func (c *locker) run(ctx context.Context) error {
	for {
		t, err := c.own.Acquire(ctx, c.lockName())
		if errors.Is(err, context.Canceled) {
			return c.own.Close(context.WithoutCancel(ctx))
		}
		if err != nil {
			return err
		}
		c.hold(t)
		releasing, cancel := context.WithTimeout(context.Background(), time.Second)
		_ = t.Release(releasing) // continues in the background during a fault
		cancel()
	}
}

// hold reports the turn at each check that finds the tenure Held. The last check follows the last sleep, so a worker
// that was frozen in its turn checks once more.
func (c *locker) hold(t *ownership.Tenure) {
	current := turn{Worker: c.ID, Token: t.Token(), From: now(), Long: c.linger.Swap(false)}
	pause := rand.N(400 * time.Millisecond)
	if current.Long {
		pause = 2 * time.Second
	}
	for _, d := range []time.Duration{0, pause} {
		time.Sleep(d)
		current.To = now()
		if t.Ensure(0) == nil {
			c.parent.Say(report{Turn: &current})
		}
	}
}
