package simulation

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (c *counters) runMember(ctx context.Context, m *member) error {
	if c.w.Service == shardService {
		return c.runShards(ctx, m)
	}
	cfg := m.config("counters")
	if c.w.Service == slotService {
		cfg.Slots = c.w.Partitions
	}
	client, err := kafka.Open(ctx, cfg, m.clientOptions()...)
	if err != nil {
		return err
	}
	c.w.locked(m.markStarted)
	var callers sync.WaitGroup
	for _, name := range c.names() {
		callers.Go(func() {
			for retry.Sleep(ctx, 100*ms) == nil {
				c.acquireAndCount(ctx, m, client, name)
			}
		})
	}
	if c.IgnoresCancel {
		<-ctx.Done() // Close must then wait for the work itself.
		defer callers.Wait()
	} else {
		callers.Wait()
	}
	return client.Close(context.Background())
}

func (c *counters) runShards(ctx context.Context, m *member) error {
	backend, err := kafka.Shards(m.config(""), m.clientOptions()...)
	if err != nil {
		return err
	}
	cfg := shard.Config{Name: "counters", Size: c.w.Partitions, Address: m.address()}
	set, err := shard.Join(ctx, backend, cfg, func(ctx context.Context, index int, t *ownership.Tenure) error {
		writer, err := kafka.TakeOverShard(ctx, backend, t)
		if err != nil {
			return err
		}
		return c.count(ctx, c.names()[index], heldTenure{Tenure: t, member: m}, writer)
	})
	if err != nil {
		return err
	}
	c.w.locked(m.markStarted)
	c.w.locked(func() { m.lookup = set.Lookup })
	<-ctx.Done()
	drainCtx, cancel := context.WithTimeout(context.Background(), 20*sec)
	defer cancel()
	drainErr := set.Drain(drainCtx)
	return errors.Join(drainErr, set.Close(context.Background()))
}

func (c *counters) acquireAndCount(ctx context.Context, m *member, client *kafka.Client, name string) {
	w := c.w
	timeout := untilRunEnds
	if c.Timeouts {
		w.locked(func() { timeout = w.upTo(pick(w.random, 50*ms, 3*sec, 40*sec)) })
	}
	running := ctx // Its end starts Close, and can reach the derived context only after that.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := ownership.Run(ctx, client, name, func(ctx context.Context, t *ownership.Tenure) error {
		writer, err := client.TakeOver(ctx, t)
		if err != nil {
			return err
		}
		return c.count(ctx, name, heldTenure{Tenure: t, member: m}, writer)
	})
	if err != nil && ctx.Err() == nil && running.Err() == nil { // The service in docs/guides/kafka.md would exit.
		w.locked(func() { w.fail(checkExit, "Run of %s on %s has returned: %v", name, m.name, err) })
	}
}

// count continues a counter from its checkpoint. The holder of a lock stops at the next even count.
func (c *counters) count(ctx context.Context, name string, t heldTenure, writer *kafka.Writer) error {
	checkpoint, err := writer.Checkpoint(ctx)
	if err != nil {
		return err
	}
	c.w.locked(func() { c.beginWork(name, t) })
	defer c.w.locked(func() { c.endWork(name, t) })
	stepCtx := ctx
	if c.IgnoresCancel {
		stepCtx = context.WithoutCancel(ctx)
	}
	count, _ := strconv.Atoi(checkpoint) // A new counter has no checkpoint.
	for {
		count++
		next := time.Now().Add(c.w.Interval)
		if err := c.callDependency(ctx, t.member); err != nil {
			return err
		}
		if err := c.write(stepCtx, name, t, writer, count); err != nil {
			return err
		}
		if ctx.Err() != nil || c.w.Service == lockService && count%2 == 0 {
			return ctx.Err()
		}
		if err := retry.Sleep(stepCtx, time.Until(next)); err != nil {
			return err
		}
	}
}

func (c *counters) callDependency(ctx context.Context, m *member) error {
	if c.Dependency == "" {
		return nil
	}
	return c.Dependency.Call(ctx, func() (down bool) {
		c.w.locked(func() { down = time.Now().Before(m.failsUntil) })
		return down
	})
}

func (c *counters) write(ctx context.Context, name string, t heldTenure, writer *kafka.Writer, count int) error {
	var value string
	c.w.locked(func() {
		t.member.awaitResume()
		value = c.beginWrite(t.Token(), count)
	})
	verdict, err := writer.WriteCheckpoint(ctx, strconv.Itoa(count), outputRecords([]byte(name), value)...)
	c.w.locked(func() {
		c.w.note("%s: %s of %s is %v: %v", t.member.name, value, name, verdict, err)
		c.endWrite(value, verdict, err)
		if err == nil {
			t.member.lastWork = time.Now()
		}
	})
	return err
}
