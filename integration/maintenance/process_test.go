//go:build linux

package maintenance

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	shardCount = 6
	// pace is the pause after each write, and so also how long a process keeps the lock.
	pace = 400 * time.Millisecond
	// settleLimit bounds the wait for the verdict of a write whose context has ended.
	settleLimit = 5 * time.Second
)

// A process is one replica of the service. Like the guides' examples, its work returns every error.
type process struct {
	fleet  *fleet
	name   string
	client *client
	cancel context.CancelFunc
	loops  sync.WaitGroup
}

// run starts the three workloads. One that returns before stop is a fault.
func (p *process) run() {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	for name, loop := range map[string]func(context.Context) error{"leader": p.lead, "lock": p.contend, "shard": p.serveShards} {
		p.loops.Go(func() {
			err := loop(ctx)
			if ctx.Err() == nil {
				p.fleet.abort(fmt.Errorf("the %s loop of %s returned: %w", name, p.name, err))
			}
		})
	}
}

func (p *process) stop() error {
	p.cancel()
	p.loops.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return p.client.Close(ctx)
}

func (p *process) lead(ctx context.Context) error {
	return ownership.Run(ctx, p.client.Ownership, p.fleet.service.leader(), func(ctx context.Context, t *ownership.Tenure) error {
		w, err := p.client.takeOver(ctx, t)
		for err == nil {
			err = p.write(ctx, w, leaderWrote)
		}
		return err
	})
}

func (p *process) contend(ctx context.Context) error {
	criticalSection := func(ctx context.Context, t *ownership.Tenure) error {
		w, err := p.client.takeOver(ctx, t)
		if err != nil {
			return err
		}
		return p.write(ctx, w, wroteUnderLock(p.name))
	}
	for {
		if err := ownership.Run(ctx, p.client.Ownership, p.fleet.service.lock(), criticalSection); err != nil {
			return err
		}
	}
}

// write makes one fenced write, records its verdict, and pauses.
func (p *process) write(ctx context.Context, w writer, accepted achievement) error {
	id := p.fleet.ledger.begin()
	verdict, err := w.write(ctx, id)
	if verdict == fence.Unknown {
		settling, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleLimit)
		defer cancel()
		verdict, err = w.settle(settling, err)
	}
	p.fleet.ledger.finish(id, verdict)
	if err != nil {
		return err
	}
	p.report(accepted)
	return pause(ctx)
}

func (p *process) serveShards(ctx context.Context) error {
	cfg := shard.Config{Name: string(p.fleet.service), Size: shardCount}
	return shard.Run(ctx, p.client.shards, cfg, p.watchRenewals)
}

// watchRenewals is the work of a shard. Being Held is no progress, because a tenure stays Held for a while without servers.
func (p *process) watchRenewals(ctx context.Context, shard int, t *ownership.Tenure) error {
	const jitter = 100 * time.Millisecond // of Deadline, which converts between two clocks
	deadline := t.Deadline()
	for {
		if err := pause(ctx); err != nil {
			return err
		}
		if next := t.Deadline(); next.Sub(deadline) > jitter {
			deadline = next
			p.report(keptAShard(p.name), shardKept(shard))
		}
	}
}

// report counts what a request to the servers has achieved.
func (p *process) report(achieved ...achievement) {
	for _, a := range append(achieved, reachedServers(p.name)) {
		p.fleet.progress.add(a)
	}
}

func pause(ctx context.Context) error {
	select {
	case <-time.After(pace):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
