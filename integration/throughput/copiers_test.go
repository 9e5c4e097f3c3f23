//go:build linux

package throughput_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(counterVariable); spec != "" {
		log.Fatal(runCounter(spec))
	}
	os.Exit(cluster.Run(m))
}

// round is how long one side is measured before the other has its turn.
const round = 5 * time.Second

var uncompressed = kgo.ProducerBatchCompression(kgo.NoCompression())

type brokers struct {
	count int
	seeds kgo.Opt
	admin *kadm.Client
}

// startBrokers starts a cluster that frees the space of deleted records at once, because a round writes gigabytes.
func startBrokers(b *testing.B, count int) brokers {
	c, err := cluster.Kafka{Brokers: count, HeapMiB: 1024, Settings: "log.segment.delete.delay.ms=100\nlog.initial.task.delay.ms=100"}.Start(b.Context())
	testutil.Must(b, err)
	b.Cleanup(func() { testutil.Must(b, c.Close()) })
	seeds := kgo.SeedBrokers(c.Addresses()...)
	cl, err := kgo.NewClient(seeds, kgo.MetadataMinAge(100*time.Millisecond))
	testutil.Must(b, err)
	b.Cleanup(cl.Close)
	return brokers{count: count, seeds: seeds, admin: kadm.NewClient(cl)}
}

// createTopic returns when every partition has replicated a record without a key.
func (s brokers) createTopic(b *testing.B, partitions, replicas int) (topic string) {
	topic = "topic-" + rand.Text()[:8]
	_, err := s.admin.CreateTopic(b.Context(), int32(partitions), int16(replicas), nil, topic)
	testutil.Must(b, err)
	cl, err := kgo.NewClient(s.seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	testutil.Must(b, err)
	defer cl.Close()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p})
	}
	testutil.Must(b, cl.ProduceSync(b.Context(), records...).FirstErr())
	return topic
}

func (s brokers) deleteTopic(b *testing.B, topic string) {
	_, err := s.admin.DeleteTopic(b.Context(), topic)
	if !errors.Is(err, kerr.UnknownTopicOrPartition) { // The client repeats a slow request.
		testutil.Must(b, err)
	}
}

// A job copies one topic to another, exactly once.
type job struct {
	brokers
	in, out   string
	newKeys   bool          // Each input partition then writes to all output partitions.
	working   *atomic.Int64 // The partitions whose Work has been called.
	committed func(records int)
	output    []byte    // If set, it replaces each value.
	opts      []kgo.Opt // Of the copier.
	hooks     ownership.Hooks
}

func (j job) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{j.seeds, uncompressed}, j.opts, more)
}

func (j job) copyOf(r *kgo.Record) *kgo.Record {
	out := &kgo.Record{Topic: j.out, Key: r.Key, Value: r.Value}
	if j.output != nil {
		out.Value = j.output
	}
	if j.newKeys {
		out.Key = r.Value[:len(r.Key)]
	}
	return out
}

// A copier runs a job in a new group until ctx ends.
type copier func(ctx context.Context, j job, group string) error

func (c copier) start(b *testing.B, j job) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c(ctx, j, "group-"+rand.Text()[:8]); err != nil {
			b.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// worker runs a Work that commits each batch.
func worker(maxBatch int) copier {
	return func(ctx context.Context, j job, group string) error {
		return j.runWorker(ctx, group, kafka.WorkerConfig{Transactions: &kafka.FenceConfig{}, MaxBatch: maxBatch, Work: j.work})
	}
}

// handler runs a Handle that takes the given time.
func handler(cfg kafka.WorkerConfig, delay time.Duration) copier {
	return func(ctx context.Context, j job, group string) error {
		cfg.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset == 0 {
				j.working.Add(1)
			}
			time.Sleep(delay)
			return []*kgo.Record{j.copyOf(r)}, nil
		}
		commits := &commitCounter{job: j, group: group, changed: make(chan struct{}, 1)}
		cfg.Hooks = ownership.Hooks{commits}
		var counting sync.WaitGroup
		defer counting.Wait()
		counting.Go(func() { commits.run(ctx) })
		return j.runWorker(ctx, group, cfg)
	}
}

// commitCounter reads the group's offsets after commits, because Handle does not see them.
type commitCounter struct {
	job
	group   string
	changed wake.Signal
}

func (c *commitCounter) OnVerdict(fence.VerdictEvent) { c.changed.Notify() }

func (c *commitCounter) run(ctx context.Context) {
	for counted := 0; retry.Sleep(ctx, 200*time.Millisecond) == nil; {
		c.changed.Clear()
		select {
		case <-ctx.Done():
		case <-c.changed:
		case <-time.After(2 * time.Second):
		}
		offsets, _ := c.admin.FetchOffsets(ctx, c.group)
		total := 0
		for _, offset := range offsets[c.in] {
			total += int(max(0, offset.At))
		}
		if total > counted {
			c.committed(total - counted)
			counted = total
		}
	}
}

func (j job) runWorker(ctx context.Context, group string, cfg kafka.WorkerConfig) error {
	cfg.Config = kafka.Config{Group: group, Topics: []string{j.in}, Owner: "benchmark", AllowSingleReplica: true, Hooks: append(cfg.Hooks, j.hooks...)}
	if err := kafka.CreateClaimsTopic(ctx, cfg.Config, j.seeds); err != nil {
		return err
	}
	w, err := kafka.NewWorker(ctx, cfg, j.options()...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.WithoutCancel(ctx))
}

func (j job) work(ctx context.Context, p *kafka.Partition) error {
	j.working.Add(1)
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		out := make([]*kgo.Record, len(batch))
		for i, r := range batch {
			out[i] = j.copyOf(r)
		}
		if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], out...); err != nil {
			return err
		}
		j.committed(len(batch))
	}
}

// session is the baseline. It commits each poll as one transaction, and 0 allows polls of any size. Like the Worker, it
// does not compress.
func session(maxPoll int) copier {
	return func(ctx context.Context, j job, group string) error { return j.transact(ctx, group, maxPoll) }
}

func (j job) transact(ctx context.Context, group string, maxPoll int) error {
	s, err := kgo.NewGroupTransactSession(j.options(kgo.ConsumerGroup(group), kgo.ConsumeTopics(j.in), kgo.TransactionalID(group),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer s.Close()
	finish := context.WithoutCancel(ctx)
	for {
		fetches := s.PollRecords(ctx, maxPoll)
		if ctx.Err() != nil {
			return nil
		}
		if err := errors.Join(fetches.Err(), s.Begin()); err != nil {
			return err
		}
		produced := kgo.AbortingFirstErrPromise(s.Client())
		fetches.EachRecord(func(r *kgo.Record) { s.Produce(finish, j.copyOf(r), produced.Promise()) })
		if err := errors.Join(s.Client().Flush(finish), produced.Err()); err != nil { // Flush skips the linger.
			return err
		}
		if committed, err := s.End(finish, kgo.TryCommit); !committed {
			return fmt.Errorf("the baseline did not commit: %v", err)
		}
		j.committed(fetches.NumRecords())
	}
}
