package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Reader reads the committed state of a [Worker]. It is a shardhttp.Member[*State] whose shards are the partitions, so
// shardhttp.NewHandler lets any replica answer for any key. Keep shardhttp.Config.MaxWait above the TTL plus the time of a
// restore. If the state's keys differ from those of the records, route by the record's key. It is safe for concurrent use.
type Reader worker.Reader

func (r *Reader) engine() *worker.Reader { return (*worker.Reader)(r) }

// Reader takes the partitioner of the input's producers, because keys look absent with any other. kgo.StickyKeyPartitioner(nil)
// matches the defaults of franz-go and the Java client. For librdkafka, replace nil with kgo.SaramaHasher(crc32.ChecksumIEEE), and
// for sarama with a kgo.SaramaCompatHasher whose function returns the key's sum by fnv.New32a. The Worker needs StateTopic, and
// Address on every replica.
func (w *Worker) Reader(partitioner kgo.Partitioner) *Reader {
	return (*Reader)(w.engine.Reader(partitioner))
}

// ShardOf returns the partition of a key, or -1 if the partitioner fails.
func (r *Reader) ShardOf(key string) int { return r.engine().ShardOf(key) }

// Lookup returns a partition's owner without sending a request. The answer may be stale. ok is false if no owner is known.
func (r *Reader) Lookup(partition int) (route shard.Route, ok bool) {
	return r.engine().Lookup(partition)
}

// Await returns a partition's route as soon as its token is above after. If ctx ends or the Worker closes first, the error matches
// shard.ErrUnavailable.
func (r *Reader) Await(ctx context.Context, partition int, after ownership.Token) (shard.Route, error) {
	return r.engine().Await(ctx, partition, after)
}

// Do calls f with the committed state of a partition that this process owns, and returns its error. Otherwise it returns a
// *shard.NotOwnerError. It first waits for a commit or a restore; if ctx ends meanwhile, the error matches shard.ErrUnavailable.
//
// The state includes every commit whose output was visible when Do was called. Each Get is atomic, but several are no snapshot. f must not
// call Put or SetTimer. It delays neither the records nor a move, and its context ends when the partition may have another owner.
func (r *Reader) Do(ctx context.Context, partition int, f func(ctx context.Context, state *State) error) error {
	if f == nil { // The engine refuses it, after it has checked the other arguments.
		return r.engine().Do(ctx, partition, nil)
	}
	return r.engine().Do(ctx, partition, func(ctx context.Context, s *worker.State) error { return f(ctx, (*State)(s)) })
}
