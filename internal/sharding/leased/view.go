package leased

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// view caches the latest snapshot.
type view struct {
	*backend
	set    set
	latest atomic.Pointer[snapshot]
	demand
}

// refresh reads the records. A member passes itself, because its own state is newer than its stored record.
func (v *view) refresh(ctx context.Context, self *member) error {
	ctx, cancel := v.request(ctx)
	defer cancel()
	defer v.readEnded()
	source, err := v.store.Hints(ctx, v.set.scope())
	if err != nil {
		return fmt.Errorf("reading the members: %w", err)
	}
	if self != nil {
		source[self.Self().String()] = self.encodeRecord()
	}
	if s := v.latest.Load(); s == nil || !maps.Equal(s.source, source) {
		v.latest.Store(newSnapshot(v.set.size, source))
	}
	return nil
}

func (v *view) Size() int { return v.set.size }

func (v *view) Route(shard int) shardset.Route {
	s := v.latest.Load()
	i := s.owners[shard]
	if i == plan.None {
		return shardset.Route{}
	}
	return shardset.Route{Owner: s.members[i], Address: s.records[i].Address, Token: s.tokens[shard]}
}

func (v *view) Members() []shardset.MemberInfo {
	s := v.latest.Load()
	list := make([]shardset.MemberInfo, len(s.members))
	for i, r := range s.records {
		list[i] = shardset.MemberInfo{
			Owner:    s.members[i],
			Address:  r.Address,
			Shards:   s.plan.Counts[i],
			Target:   s.plan.Targets[i],
			Draining: r.Draining && !r.Health.Probation,
			Report:   r.Health,
		}
		if r.Cap < v.set.size {
			list[i].MaxShards = r.Cap
		}
	}
	return list
}

func (v *view) Reports(int, int) []shardset.MemberInfo { return v.Members() }

// observer is the view of a process that is not a member.
type observer struct {
	view
	stop func()
}

func (b *backend) Observe(ctx context.Context, name string) (shardset.View, error) {
	o := &observer{view: view{backend: b, demand: demand{signal: wake.NewSignal()}}}
	err := b.retryAtStart(ctx, func(ctx context.Context) (err error) {
		if o.set, err = b.readSet(ctx, name); err != nil {
			return err
		}
		if o.set.size == 0 {
			return shardset.Missing(ownership.Invalid("name", fmt.Sprintf("%q", name), "must name an existing shard set", "start a member first"))
		}
		return o.refresh(ctx, nil)
	})
	if err != nil {
		return nil, err
	}
	o.stop = background(func(ctx context.Context) {
		reads := b.newFailures(name, ownership.Owner{})
		for {
			o.awaitPoll(ctx, retry.Jitter(b.idlePoll(len(o.latest.Load().members))), nil)
			if ctx.Err() != nil {
				return
			}
			if err := o.refresh(ctx, nil); ctx.Err() == nil {
				reads.record(err)
			}
		}
	})
	return o, nil
}

func (o *observer) Close(context.Context) error {
	o.stop()
	return nil
}

// background runs f in a goroutine. stop cancels f and waits for it.
func background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// Suspects implements shardset.CrashReader.
func (o *observer) Suspects(ctx context.Context) (suspects map[int]bool, err error) {
	err = o.retryAtStart(ctx, func(ctx context.Context) (err error) {
		suspects, err = quarantine.Suspects(ctx, o.store, o.set.crashScope())
		return err
	})
	return suspects, err
}
