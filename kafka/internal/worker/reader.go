package worker

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Reader is the engine of kafka.Reader, which has the documentation of the exported methods.
type Reader struct {
	w     *Worker
	topic string // The topic whose partitions have the tenures.
	err   error  // Why no read can succeed.

	mu   sync.Mutex
	keys kgo.TopicPartitioner
}

var errPartitioner = ownership.Invalid("the partitioner of Worker.Reader", "nil or independent of the key", "must place each key as the producers do",
	"pass kgo.StickyKeyPartitioner(nil) for the defaults of franz-go and the Java client")

// Reader implements kafka.Worker.Reader.
func (w *Worker) Reader(partitioner kgo.Partitioner) *Reader {
	r := &Reader{w: w}
	if w.cfg.Pattern == nil { // A Worker with a pattern has no state, which is reported below.
		r.topic = w.cfg.Owned[0]
	}
	_ = usercode.Recover(func() error { // After a panic r.keys stays nil, so ShardOf fails.
		r.keys = partitioner.ForTopic(r.topic)
		return nil
	})
	switch _, err := r.locate("0"); {
	case w.cfg.StateTopic == "":
		r.err = ownership.Invalid("WorkerConfig.StateTopic", "empty", "must be set for Worker.Reader", "name the changelog")
	case err == errPartitioner:
		r.err = errPartitioner
	}
	if r.err != nil {
		w.Report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: w.cfg.Group, Attempt: 1, Err: r.err})
	}
	return r
}

func (r *Reader) partitions() int { return r.w.fetcher.PartitionCount(r.topic) }

func (r *Reader) slot(partition int) string { return slotname.Join(r.topic, int32(partition)) }

// ShardOf implements kafka.Reader.ShardOf.
func (r *Reader) ShardOf(key string) int {
	partition, err := r.locate(key)
	if err != nil {
		return -1
	}
	return partition
}

func (r *Reader) locate(key string) (partition int, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// kgo.ManualPartitioner returns this -1, and so is refused below.
	record := &kgo.Record{Topic: r.topic, Key: []byte(key), Partition: -1}
	err := usercode.Recover(func() error {
		if r.keys == nil || !r.keys.RequiresConsistency(record) {
			return errPartitioner
		}
		if byBackup, ok := r.keys.(kgo.TopicBackupPartitioner); ok {
			partition = byBackup.PartitionByBackup(record, r.partitions(), nil) // A key's partition does not depend on the load.
		} else {
			partition = r.keys.Partition(record, r.partitions())
		}
		return nil
	})
	if partition < 0 {
		return 0, errPartitioner
	}
	return partition, err
}

// Lookup implements kafka.Reader.Lookup.
func (r *Reader) Lookup(partition int) (route shard.Route, ok bool) {
	log, err := r.w.member.Log()
	if err != nil || partition < 0 || partition >= r.partitions() {
		return shard.Route{}, false
	}
	slot := r.slot(partition)
	h := log.Holder(slot, slot)
	return shard.Route{Owner: h.Owner, Address: h.Address, Token: h.Token}, h.Token.Valid()
}

// Await implements kafka.Reader.Await.
func (r *Reader) Await(ctx context.Context, partition int, after ownership.Token) (shard.Route, error) {
	if err := r.check(ctx, partition); err != nil {
		return shard.Route{}, err
	}
	for {
		changed := r.w.member.Changed(r.slot(partition))
		if route, ok := r.Lookup(partition); ok && route.Token > after {
			return route, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return shard.Route{}, r.unavailable(partition, context.Cause(ctx))
		case <-r.w.base.Closed():
			return shard.Route{}, r.unavailable(partition, ownership.ErrClosed)
		}
	}
}

// Do implements kafka.Reader.Do.
func (r *Reader) Do(ctx context.Context, partition int, f func(ctx context.Context, state *State) error) error {
	if err := r.check(ctx, partition); err != nil {
		return err
	}
	if f == nil {
		return ownership.Invalid("f", "nil", "must be a function", "pass the function that reads the state")
	}
	r.w.mu.Lock()
	p := r.w.partitions[r.slot(partition)]
	r.w.mu.Unlock()
	if p == nil {
		return r.notOwner(partition)
	}
	owned, stop := ctxutil.CancelWith(ctx, p.Tenure().CommitContext())
	defer stop()
	s := &State{p: p}
	if err := p.store.BeginRead(owned, &s.buffer); err != nil {
		if ctx.Err() != nil {
			return r.unavailable(partition, err)
		}
		return r.notOwner(partition)
	}
	defer p.store.EndRead()
	if p.Tenure().CanCommit() != nil {
		return r.notOwner(partition)
	}
	if p.summaries()[0].Partitions != r.partitions() { // The partition is about to block.
		return r.unavailable(partition, errLayoutChanged)
	}
	defer s.ended.Store(true)
	err := f(owned, s)
	return cmp.Or(s.buffer.Misuse(), err)
}

func (r *Reader) check(ctx context.Context, partition int) error {
	switch n := r.partitions(); {
	case ctx == nil:
		return ctxutil.ErrNil
	case r.err != nil:
		return r.err
	case partition < 0 || partition >= n:
		return ownership.Invalid("partition", partition, fmt.Sprintf("must be from 0 to %d", n-1), "pass the result of ShardOf, for a key that the partitioner accepts")
	case ctx.Err() != nil:
		return r.unavailable(partition, context.Cause(ctx))
	}
	return nil
}

func (r *Reader) unavailable(partition int, cause error) error {
	return fmt.Errorf("%w: %s: %w", shard.ErrUnavailable, r.slot(partition), cause)
}

func (r *Reader) notOwner(partition int) error {
	route, _ := r.Lookup(partition)
	if route.Owner == r.w.base.Config().Owner {
		route = shard.Route{}
	}
	return &shard.NotOwnerError{Set: r.w.cfg.Group, Shard: partition, Route: route}
}
