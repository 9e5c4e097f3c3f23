//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// serviceKinds are the ways in which an application uses Kafka through Tenure.
var serviceKinds = []string{"queue", "slots", "shards", "worker", "sink"}

const (
	servicePartitions = 4
	servicePause      = 50 * time.Millisecond
)

// service is an application of one kind, as the guides write it.
type service struct {
	*bed
	t             *testing.T
	kind          string
	group         string // The group that has the claims topic.
	input, output string
	warnings      warningLog
	progress      atomic.Int64 // Counts the units of work of all replicas.
	positions     sync.Map     // A sink's database.
}

// newService creates the application's topics, whose names start with name, and feeds the input.
func newService(t *testing.T, c *cluster.Cluster, kind, name string) *service {
	s := &service{bed: &bed{cluster: c, opts: reach(c)}, t: t, kind: kind, group: name, input: name + "-input", output: name + "-output"}
	s.admin = s.connect(t)
	s.cfg = kafka.Config{Group: name, AllowSingleReplica: len(c.Addresses()) == 1}
	log := slog.New(slog.NewTextHandler(&s.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	s.cfg.Hooks = ownership.Hooks{ownership.NewLogHook(log), fence.NewLogHook(log)}
	s.createTopic(t, s.output, 1, 1, nil)
	switch kind {
	case "slots":
		s.cfg.Slots = servicePartitions
	case "shards":
		s.group += "-shards-set"
	case "worker", "sink":
		s.cfg.Topics = []string{s.input}
		s.createTopic(t, s.input, servicePartitions, 1, nil)
		s.createClaims(t)
		s.feed()
	}
	return s
}

func (s *service) feed() {
	producer, err := kgo.NewClient(append(slices.Clip(s.opts), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
	testutil.Must(s.t, err)
	var feeder sync.WaitGroup
	feeder.Go(func() {
		for retry.Sleep(s.t.Context(), servicePause) == nil {
			producer.Produce(s.t.Context(), &kgo.Record{Topic: s.input}, nil)
		}
	})
	s.t.Cleanup(func() {
		feeder.Wait()
		producer.Close()
	})
}

// start runs a replica until stop is called. A replica that ends before that fails the test.
func (s *service) start(owner string, opts []kgo.Opt) (stop func()) {
	cfg := s.cfg
	cfg.Owner = owner
	run := map[string]func(context.Context, kafka.Config, []kgo.Opt) error{
		"queue": s.lead, "slots": s.lead, "shards": s.serveShards, "worker": s.copyRecords, "sink": s.storeRecords, "jobs": s.runJob,
	}[s.kind]
	ctx, cancel := context.WithCancel(context.Background())
	var replica sync.WaitGroup
	replica.Go(func() {
		if err := run(ctx, cfg, opts); ctx.Err() == nil {
			s.t.Errorf("replica %s has ended: %v", owner, err)
		}
	})
	stop = func() {
		cancel()
		replica.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// awaitProgress waits until the replicas have done some more work.
func (s *service) awaitProgress() {
	s.t.Helper()
	want := s.progress.Load() + 2*servicePartitions
	defer func() {
		if s.t.Failed() {
			s.t.Logf("the last warnings:\n%s", strings.Join(s.warnings.last(5), ""))
		}
	}()
	testutil.Until(s.t, time.Minute, "the service works", func() bool { return s.progress.Load() >= want || s.t.Failed() })
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// lead runs the leader loop of docs/guides/kafka.md, with Slots for several names.
func (s *service) lead(ctx context.Context, cfg kafka.Config, opts []kgo.Opt) error {
	client, err := kafka.Open(ctx, cfg, opts...)
	if err != nil {
		return err
	}
	defer client.Close(context.WithoutCancel(ctx))
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var loops sync.WaitGroup
	for i := range max(1, cfg.Slots) {
		loops.Go(func() {
			cancel(ownership.Run(ctx, client, fmt.Sprint("leader-", i), func(ctx context.Context, t *ownership.Tenure) error {
				w, err := client.TakeOver(ctx, t)
				if err != nil {
					return err
				}
				for retry.Sleep(ctx, servicePause) == nil {
					if _, err := w.Write(ctx, &kgo.Record{Topic: s.output, Value: make([]byte, 2000)}); err != nil {
						return err
					}
					s.progress.Add(1)
				}
				return nil
			}))
		})
	}
	loops.Wait()
	return context.Cause(ctx)
}

func (s *service) runJob(ctx context.Context, cfg kafka.Config, opts []kgo.Opt) error {
	client, err := kafka.Open(ctx, cfg, opts...)
	if err != nil {
		return err
	}
	defer client.Close(context.WithoutCancel(ctx))
	return schedule.Run(ctx, client, schedule.Job{Name: "job", Schedule: schedule.Every(time.Second), Run: func(context.Context, *ownership.Tenure, time.Time) error {
		s.progress.Add(servicePartitions)
		return nil
	}})
}

func (s *service) serveShards(ctx context.Context, cfg kafka.Config, opts []kgo.Opt) error {
	backend, err := kafka.Shards(cfg, opts...)
	if err != nil {
		return err
	}
	return shard.Run(ctx, backend, shard.Config{Name: "set", Size: servicePartitions}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
		for retry.Sleep(ctx, servicePause) == nil {
			s.progress.Add(1)
		}
		return nil
	})
}

func (s *service) copyRecords(ctx context.Context, cfg kafka.Config, opts []kgo.Opt) error {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			output := &kgo.Record{Topic: s.output, Value: make([]byte, 2000)}
			if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], output); err != nil {
				return err
			}
			s.progress.Add(1)
		}
	}
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg, Transactions: &kafka.FenceConfig{}, Work: work}, opts...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Close(context.WithoutCancel(ctx))
}

func (s *service) storeRecords(ctx context.Context, cfg kafka.Config, opts []kgo.Opt) error {
	sink := sinkrun.Sink{
		Kafka:       cfg,
		Client:      opts,
		Database:    positionDatabase{s},
		StoredCount: func(context.Context, string) (int, error) { return 0, nil },
	}
	return sink.Run(ctx)
}

// positionDatabase is a sink's storage, which only the owner of a partition can read.
type positionDatabase struct{ s *service }

func (d positionDatabase) TakeOver(_ context.Context, p *kafka.Partition) (sinkrun.Store, error) {
	return positionStore{d.s, p.ID()}, nil
}

func (positionDatabase) Read(context.Context, string, int32) (*sinkpos.Position, error) {
	return nil, errors.ErrUnsupported
}

func (positionDatabase) List(context.Context, func(string) bool) (map[string]sinkpos.Position, error) {
	return nil, nil
}

func (positionDatabase) Accept(sinkpos.Change) error { return errors.New("the input has changed") }

func (positionDatabase) Describe(error) string { return "" }

// positionStore is a sink's storage for one partition.
type positionStore struct {
	s         *service
	partition int32
}

func (p positionStore) Position() (*sinkpos.Position, error) {
	stored, _ := p.s.positions.Load(p.partition)
	position, _ := stored.(*sinkpos.Position)
	return position, nil
}

func (p positionStore) WasUnfenced() bool { return false }

func (p positionStore) Save(_ context.Context, to sinkpos.Position) error {
	p.s.positions.Store(p.partition, &to)
	return nil
}

func (p positionStore) Write(ctx context.Context, _ []*kgo.Record, end sinkpos.Position) error {
	p.s.progress.Add(1)
	return p.Save(ctx, end)
}

// warningLog keeps the lines of a log.
type warningLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *warningLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *warningLog) last(n int) []string {
	all := l.with("")
	return all[max(0, len(all)-n):]
}

// with returns the lines that contain text.
func (l *warningLog) with(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.lines), func(line string) bool { return !strings.Contains(line, text) })
}
