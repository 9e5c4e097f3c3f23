//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sink"
)

const (
	stepEvery    = 200 * time.Millisecond
	contenderTTL = 8 * time.Second
)

// A contender competes for one resource, and takes a step every stepEvery while it has it.
type contender struct {
	steps       func() int64
	failure     func() error // Nil while it runs.
	crash, stop func()
}

// stage says where and as whom contenders run.
type stage struct {
	fixture                  fixture
	backend                  string
	cassandraUser, kafkaUser string
	name                     string // of the lock or the shard set
	groupSuffix              string
}

func (s stage) connect(t *testing.T) *fixture {
	f := s.fixture.as(t, s.cassandraUser, s.kafkaUser)
	f.name += s.groupSuffix
	f.commands["kafka"] = f.commands["kafka"].with("--group", f.name)
	return f
}

type startContender func(*testing.T, stage) *contender

func runs(flags ...string) startContender {
	return func(t *testing.T, s stage) *contender {
		script := fmt.Sprintf("while echo step; do sleep %v; done", stepEvery.Seconds())
		p := s.connect(t).commands[s.backend].with("run", "--ttl", contenderTTL.String()).with(flags...).start(t, s.name, "--", "sh", "-c", script)
		return &contender{
			steps: func() int64 { return int64(strings.Count(p.output(), "step\n")) },
			failure: func() error {
				if hasExited(p) {
					return fmt.Errorf("the run has ended: %w", p.result())
				}
				return nil
			},
			crash: func() { _ = p.Process.Kill() },
			stop: func() {
				_ = p.Process.Signal(syscall.SIGTERM)
				p.want(128+int(syscall.SIGTERM), "")
			},
		}
	}
}

// hasExited does not wait for the process.
func hasExited(p *process) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Process.Pid))
	return err != nil || strings.Contains(string(stat), ") Z")
}

// libraryContender runs in this process. It crashes by losing its link.
type libraryContender struct {
	*fixture
	stage stage
	steps atomic.Int64
	fail  context.CancelCauseFunc
}

func inProcess(run func(context.Context, *libraryContender) error) startContender {
	return func(t *testing.T, s stage) *contender {
		s.fixture.link = new(testutil.Dialer)
		ctx, cancel := context.WithCancelCause(t.Context())
		c := &libraryContender{fixture: s.connect(t), stage: s, fail: cancel}
		done := make(chan struct{})
		go func() {
			defer close(done)
			cancel(fmt.Errorf("the contender has ended: %v", run(ctx, c)))
		}()
		stop := func() {
			cancel(nil)
			<-done
		}
		t.Cleanup(stop)
		return &contender{steps: c.steps.Load, failure: func() error { return context.Cause(ctx) }, stop: stop, crash: func() {
			c.link.Cut(errors.New("the link is cut"))
			cancel(nil)
		}}
	}
}

// OnTrouble fails on every missing permission but that of the queue.
func (c *libraryContender) OnTrouble(e ownership.TroubleEvent) {
	if !strings.HasPrefix(e.Err.Error(), "the queue is unavailable") {
		stopOnDenial(c.fail).OnTrouble(e)
	}
}

func (c *libraryContender) group() kafka.Config {
	cfg := c.kafka("worker", c)
	cfg.Timing.TTL = contenderTTL
	cfg.AllowShortSession = true
	return cfg
}

func (c *libraryContender) work(ctx context.Context, step func() error) (err error) {
	for ; err == nil; err = retry.Sleep(ctx, stepEvery) {
		if err := step(); err != nil {
			return err
		}
		c.steps.Add(1)
	}
	return err
}

func noWrite() error { return nil }

func closeSoon(c interface{ Close(context.Context) error }) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_ = c.Close(ctx)
}

// The values of kafka.Config.Slots.
const queueMode, slotMode = 0, 4

func (c *libraryContender) open(ctx context.Context, slots int) (ownership.Ownership, error) {
	if c.stage.backend == "cassandra" {
		cfg := c.cassandra("worker", c)
		cfg.Timing.TTL = contenderTTL
		return cassandra.New(ctx, c.db, cfg)
	}
	cfg := c.group()
	cfg.Slots = slots
	return kafka.New(ctx, cfg, c.opts...)
}

func leads(slots int, fenced bool) startContender {
	return inProcess(func(ctx context.Context, c *libraryContender) error {
		own, err := c.open(ctx, slots)
		if err != nil {
			return err
		}
		defer closeSoon(own)
		if !fenced {
			return ownership.Run(ctx, own, c.stage.name, func(ctx context.Context, _ *ownership.Tenure) error { return c.work(ctx, noWrite) })
		}
		output, err := kafka.NewFence(ctx, own.(*kafka.Ownership), kafka.FenceConfig{})
		if err != nil {
			return err
		}
		defer output.Close()
		return ownership.Run(ctx, own, c.stage.name, func(ctx context.Context, t *ownership.Tenure) error {
			w, err := output.TakeOver(ctx, t)
			if err != nil {
				return err
			}
			return c.work(ctx, func() error {
				_, err := w.Write(ctx, &kgo.Record{Topic: "receipts"})
				return err
			})
		})
	})
}

var schedules = inProcess(func(ctx context.Context, c *libraryContender) error {
	own, err := c.open(ctx, slotMode)
	if err != nil {
		return err
	}
	defer closeSoon(own)
	return schedule.Run(ctx, own, schedule.Job{Name: c.stage.name, Schedule: schedule.Every(time.Second),
		Run: func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error { return c.work(ctx, noWrite) }})
})

var ownsShards = inProcess(func(ctx context.Context, c *libraryContender) error {
	sets, err := kafka.Shards(c.group(), c.opts...)
	if c.stage.backend == "cassandra" {
		sets, err = c.shards(ctx, "cassandra", "worker", c)
	}
	if err != nil {
		return err
	}
	return shard.Run(ctx, sets, shard.Config{Name: c.stage.name, Size: 4}, func(ctx context.Context, number int, t *ownership.Tenure) error {
		if number != 0 {
			return hold(ctx, t)
		}
		return c.work(ctx, noWrite)
	})
})

func sinks(layout sinkLayout) startContender {
	return inProcess(func(ctx context.Context, c *libraryContender) error {
		group := c.group()
		group.Topics = []string{"orders"}
		return sink.Run(ctx, c.sinkConfig(group, layout), func(r *kgo.Record) ([]cassandra.Statement, error) {
			c.stepIfNew(r)
			return []cassandra.Statement{c.insert(r.Offset)}, nil
		})
	})
}

// stepIfNew does not count a backlog, so a step shows that the earlier batches were stored.
func (c *libraryContender) stepIfNew(r *kgo.Record) {
	if time.Since(r.Timestamp) < time.Second {
		c.steps.Add(1)
	}
}

func works(transactional bool) startContender {
	return inProcess(func(ctx context.Context, c *libraryContender) error {
		cfg := kafka.WorkerConfig{Config: c.group()}
		cfg.Topics = []string{"orders"}
		if transactional {
			cfg.Transactions = &kafka.FenceConfig{}
		}
		cfg.Work = func(ctx context.Context, p *kafka.Partition) error {
			for {
				batch, err := p.Next(ctx)
				if err != nil {
					return err
				}
				last := batch[len(batch)-1]
				if transactional {
					_, err = p.CommitWith(ctx, last, &kgo.Record{Topic: "receipts"})
				} else {
					_, err = p.Commit(ctx, last)
				}
				if err != nil {
					return err
				}
				c.stepIfNew(last)
			}
		}
		worker, err := kafka.NewWorker(ctx, cfg, c.opts...)
		if err != nil {
			return err
		}
		defer closeSoon(worker)
		<-ctx.Done()
		return nil
	})
}
