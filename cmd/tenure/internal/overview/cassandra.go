package overview

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

func (r *Report) onCassandra() scope { return scope{Report: r, backend: r.commands.Env.Cassandra.Name} }

// ConnectCassandra connects and reads --keyspace. It returns only usage errors.
func (r *Report) ConnectCassandra(ctx context.Context, scans console.ScanLimit) error {
	b, err := r.commands.Env.ConnectCassandra(ctx)
	if err != nil {
		return r.onCassandra().connectionFailed(err)
	}
	r.ReadCassandra(ctx, scans, b)
	return nil
}

// ReadCassandra adds the processes, locks, shards, jobs and journals of a keyspace. Only a missing table shows that a feature is unused.
// For the journals and the locks, scans replaces the deadline of ctx.
func (r *Report) ReadCassandra(ctx context.Context, scans console.ScanLimit, b *backend.Cassandra) {
	s := r.onCassandra()
	keyspace := b.Config.Keyspace
	tables, err := b.Tables(ctx)
	if err == nil && len(tables) == 0 {
		err = errors.New("the keyspace is missing or has no tables; check --keyspace")
	}
	s.addUnknown(kindKeyspace, keyspace, err)
	var reads sync.WaitGroup
	defer reads.Wait()
	if slices.Contains(tables, cqlname.JournalTable) {
		original := *b // AdoptStored changes b.
		reads.Go(func() {
			err := scans.Run(func(ctx context.Context, progress func()) error { return s.readJournals(ctx, &original, progress) })
			s.addUnknown(kindTable, cqlname.JournalTable, err)
		})
	}
	if !slices.Contains(tables, cqlname.MetaTable) && !slices.Contains(tables, cqlname.SessionTable) {
		return
	}
	if err := b.AdoptStored(ctx); err != nil {
		s.addUnknown(kindKeyspace, keyspace, err)
		return
	}
	if slices.Contains(tables, cqlname.ShardTable) {
		reads.Go(func() {
			sets, err := b.ShardSets(ctx)
			s.addUnknown(kindTable, cqlname.ShardTable, err)
			s.readSets(ctx, sets)
		})
	}
	s.addUnknown(kindKeyspace, keyspace, s.observeKeyspace(ctx, scans, b))
}

func (s scope) observeKeyspace(ctx context.Context, scans console.ScanLimit, b *backend.Cassandra) error {
	o, err := b.Observer(ctx, "")
	if err != nil {
		return err
	}
	defer o.Close(ctx)
	var reads sync.WaitGroup
	defer reads.Wait()
	reads.Go(func() { s.addUnknown(kindTable, cqlname.JobTable, s.readJobs(ctx, o)) })
	reads.Go(func() { s.addUnknown(kindTable, cqlname.HintTable, s.readFailingLeaders(ctx, o)) })
	members, err := collect(o.Members(ctx))
	if err != nil {
		return err
	}
	row := processesRow(kindKeyspace, b.Config.Keyspace, len(members))
	err = scans.Run(func(ctx context.Context, progress func()) error { return s.readLocks(ctx, o, &row, progress) })
	s.addUnknown(kindTable, cqlname.OwnershipTable, err)
	s.add(row)
	return nil
}
