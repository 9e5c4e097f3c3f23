package slow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// A service has replicas, each of which is a candidate for one workload and a member of one shard set.
type service struct {
	workload *workload
	shards   *shardSet
	started  atomic.Int64 // the replicas that have joined the set
}

// start starts p as a replica, in the background. It repeats a step that fails, as a supervisor would restart the process.
func (s *service) start(p *process) {
	p.background(func(ctx context.Context) error {
		err := repeat(ctx, func() error { return p.open(ctx) })
		if err != nil {
			return err
		}
		var journal *cassandra.Journal
		err = repeat(ctx, func() (err error) {
			journal, err = p.openJournal(ctx)
			return err
		})
		if err != nil {
			return err
		}
		p.serve(journal, s.workload)
		err = repeat(ctx, func() error {
			_, err := s.shards.join(p, takeOver(journal))
			return err
		})
		if err == nil {
			s.started.Add(1)
		}
		return err
	})
}

// isComplete reports whether the given number of replicas have started, and all shards run.
func (s *service) isComplete(replicas int) bool {
	return s.started.Load() == int64(replicas) && s.shards.allRun()
}

// repeat calls step once a second, until it succeeds or ctx ends.
func repeat(ctx context.Context, step func() error) error {
	for step() != nil {
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}
