//go:build linux

package cli

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// activity counts the workers' state changes and group joins.
type activity struct{ held, ended, joins atomic.Int64 }

func (a *activity) OnTransition(e ownership.Transition) {
	if e.To == ownership.Held {
		a.held.Add(1)
	} else {
		a.ended.Add(1)
	}
}

func (a *activity) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.JoinGroup.Int16() {
		a.joins.Add(1)
	}
}

func hold(ctx context.Context, _ *ownership.Tenure) error { <-ctx.Done(); return nil }

func holdShard(ctx context.Context, _ int, t *ownership.Tenure) error { return hold(ctx, t) }

func TestInspectDisturbsNobody(t *testing.T) {
	f, seen := sharedFixture(t), new(activity)
	f.opts = append(f.opts, kgo.WithHooks(seen))
	topic, group := f.name+"-orders", f.kafka("worker", seen)
	group.Group, group.Topics = f.name+"-sink", []string{topic}
	f.createTopics(t, topic)
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), group, f.opts...))
	f.createLedger(t)
	var produced atomic.Int64
	background(t, func(ctx context.Context) (err error) {
		for ; err == nil && retry.Sleep(ctx, 50*time.Millisecond) == nil; produced.Add(1) {
			err = f.client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
		}
		return err
	})
	background(t, func(ctx context.Context) error { return f.runSink(ctx, group, journaled) })
	for _, backend := range backends {
		own, err := f.open(t.Context(), backend, "worker", seen)
		testutil.Must(t, err)
		t.Cleanup(func() { own.Close(context.Background()) })
		for i := range 4 {
			background(t, func(ctx context.Context) error { return ownership.Run(ctx, own, fmt.Sprint("job-", i), hold) })
		}
		sets, err := kafka.Shards(f.kafka("worker", seen), f.opts...)
		if backend == "cassandra" {
			sets, err = cassandra.Shards(t.Context(), f.db, f.cassandra("worker", seen))
		}
		testutil.Must(t, err)
		member, err := shard.Join(t.Context(), sets, shard.Config{Name: "set", Size: 4}, holdShard)
		testutil.Must(t, err)
		t.Cleanup(func() { member.Close(context.Background()) })
	}
	testutil.Until(t, patience, "all 17 tenures are held", func() bool { return seen.held.Load()-seen.ended.Load() == 17 && f.stored(0) })
	joins, ended := seen.joins.Load(), seen.ended.Load()

	for _, backend := range backends {
		tenure := f.commands[backend]
		watch := tenure.start(t, "watch", "job-0")
		for _, args := range []string{"list", "list job-3 --json", "holder job-1", "history job-2", "members", "status shards set"} {
			tenure.start(t, strings.Fields(args)...).want(0, "worker#")
		}
		doctor := tenure.start(t, "doctor")
		if err := doctor.result(); err != nil && doctor.ProcessState.ExitCode() != 3 { // Under load, clocks cannot be compared.
			t.Error(err)
		}
		watch.await("worker#")
		testutil.Must(t, watch.Process.Signal(os.Interrupt))
		watch.want(0, "")
	}
	f.commands["kafka"].with(f.commands["cassandra"]...).start(t, "status", "sink", group.Group).want(0, topic+"/0  worker#")
	f.commands["cassandra"].start(t, "status", "journal").want(0, group.Group+"/"+topic+"/0")

	later := produced.Load() + 70 // Members learn of a rebalance within 3 s.
	testutil.Until(t, patience, "the sink has continued", func() bool { return f.stored(later) })
	if joins, ended := seen.joins.Load()-joins, seen.ended.Load()-ended; joins != 0 || ended != 0 {
		t.Errorf("the workers rejoined %d times, and %d tenures left Held", joins, ended)
	}
}

func TestListStreams(t *testing.T) {
	const resources = 100_000
	f := fullFixture(t)
	names := make([]string, resources)
	for i := range names {
		names[i] = fmt.Sprintf("customers/%08d/invoices", i)
	}
	patient := ownership.Timing{TTL: 5 * time.Minute, RequestTimeout: 30 * time.Second, Drain: time.Second}
	list := func(t *testing.T, backend string) {
		// The child's rusage would include the memory of this process at the fork.
		p, peak := f.commands[backend].start(t, "list", "--timeout=2m"), 0
		for highWater := regexp.MustCompile(`VmHWM:\s*(\d+)`); ; time.Sleep(5 * time.Millisecond) {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
			match := highWater.FindSubmatch(status)
			if match == nil {
				break
			}
			peak, _ = strconv.Atoi(string(match[1]))
		}
		p.want(0, "")
		rows, megabytes := strings.Count(p.output(), "worker#"), peak*1024/1e6
		t.Logf("%d rows in %d MB", rows, megabytes)
		if rows != resources || megabytes == 0 || megabytes >= 100 {
			t.Fail()
		}
	}
	t.Run("cassandra", func(t *testing.T) {
		cfg := f.cassandra("worker", nil)
		cfg.Timing, cfg.AuditEvery = patient, time.Hour
		own, err := cassandra.New(t.Context(), f.db, cfg)
		testutil.Must(t, err)
		defer own.Close(t.Context())
		_, err = own.TryAcquireMany(t.Context(), names)
		testutil.Must(t, err)
		list(t, "cassandra")
	})
	t.Run("kafka", func(t *testing.T) {
		cfg := f.kafka("worker", nil)
		cfg.Timing, cfg.Slots = patient, 4
		own, err := kafka.New(t.Context(), cfg, f.opts...)
		testutil.Must(t, err)
		defer own.Close(t.Context())
		const callers = 2_000 // The race detector needs much memory for each goroutine.
		results := make(chan error, resources)
		for first := range callers {
			go func() {
				for i := first; i < resources; i += callers {
					_, err := own.Acquire(t.Context(), names[i])
					results <- err
				}
			}()
		}
		for range resources {
			testutil.Must(t, <-results)
		}
		list(t, "kafka")
	})
}
