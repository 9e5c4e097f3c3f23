//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const slowLoginSettings = `num.network.threads=3
sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required;
listener.name.sasl_plaintext.plain.sasl.server.callback.handler.class=SlowLogin`

const loginFleetSize = 10

// loginFleet is a group whose processes each copy one partition of the topic in.
type loginFleet struct {
	t           *testing.T
	seeds       kgo.Opt
	group       string
	loginMillis atomic.Int64
	logins      atomic.Int64
	lost        atomic.Int64
	lastCommit  [loginFleetSize]atomic.Pointer[time.Time] // When it began, by partition.

	mu    sync.Mutex
	conns []net.Conn
}

func TestGroupReconnectsToABrokerWithSlowLogins(t *testing.T) {
	cluster.FullOnly(t)
	brokers, err := cluster.Kafka{Brokers: 1, Auth: true, Settings: slowLoginSettings, ClassPath: compileJava(t, "testdata/SlowLogin.java")}.Start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	defer func() { testutil.Must(t, brokers.Close()) }()
	seeds := kgo.SeedBrokers(brokers.Addresses()...)
	quick := kgo.SASL(plain.Auth{User: "admin", Pass: "0"}.AsMechanism())
	producer, err := kgo.NewClient(seeds, quick, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(t, err)
	defer producer.Close()
	_, err = kadm.NewClient(producer).CreateTopics(t.Context(), loginFleetSize, 1, nil, "in", "out")
	testutil.Must(t, err)
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), (&loginFleet{group: "Workers"}).config(), seeds, quick))

	for group, process := range map[string]func(*loginFleet, context.Context, int){"Workers": (*loginFleet).runWorker, "franz-go": (*loginFleet).runPlain} {
		t.Run(group, func(t *testing.T) {
			f := &loginFleet{t: t, seeds: seeds, group: group}
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			running.Go(func() {
				for retry.Sleep(ctx, time.Second/2) == nil {
					for partition := range int32(loginFleetSize) {
						producer.Produce(t.Context(), &kgo.Record{Topic: "in", Partition: partition}, nil)
					}
				}
			})
			for i := range loginFleetSize {
				running.Go(func() { process(f, ctx, i) })
			}
			testutil.Until(t, 2*time.Minute, "all processes have joined", func() bool {
				groups, _ := kadm.NewClient(producer).DescribeGroups(ctx, group)
				return groups[group].State == "Stable" && len(groups[group].Members) == loginFleetSize
			})
			f.awaitCommitsAfter(time.Now().Add(15 * time.Second)) // The rebalances have ended by then.
			atStart := f.logins.Swap(0)

			f.loginMillis.Store(400)
			f.disconnect()
			began := time.Now()
			f.awaitCommitsAfter(began)
			pause := time.Since(began)
			f.awaitCommitsAfter(began.Add(30 * time.Second))
			logins := f.logins.Load()
			f.loginMillis.Store(0)
			testutil.Figure(t, "%s: %d logins at the start; after the reconnect all partitions committed within %.1f s, with %d logins", group, atStart, pause.Seconds(), logins)
			if pause > 45*time.Second || logins > 16*loginFleetSize || f.lost.Load() > 0 {
				t.Errorf("%d tenures were lost; want none, a pause of at most 45 s and at most 16 logins a process", f.lost.Load())
			}
		})
	}
}

func (f *loginFleet) config() kafka.Config {
	return kafka.Config{Group: f.group, Topics: []string{"in"}, Owner: "worker", AllowSingleReplica: true, Hooks: ownership.Hooks{f}}
}

func (f *loginFleet) OnTransition(change ownership.Transition) {
	if errors.Is(change.Cause, ownership.ErrExpired) && change.To == ownership.Lost || errors.Is(change.Cause, ownership.ErrRefused) {
		f.lost.Add(1)
	}
}

func (f *loginFleet) options() []kgo.Opt {
	login := plain.Plain(func(context.Context) (plain.Auth, error) {
		f.logins.Add(1)
		return plain.Auth{User: "admin", Pass: strconv.FormatInt(f.loginMillis.Load(), 10)}, nil
	})
	return []kgo.Opt{f.seeds, kgo.SASL(login), kgo.Dialer(f.dial)}
}

func (f *loginFleet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.conns = append(f.conns, conn)
	}
	return conn, err
}

func (f *loginFleet) disconnect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		_ = conn.Close()
	}
}

func (f *loginFleet) awaitCommitsAfter(since time.Time) {
	defer func() { f.t.Logf("%d logins so far", f.logins.Load()) }()
	testutil.Until(f.t, 100*time.Second, "every partition commits", func() bool {
		for i := range f.lastCommit {
			if last := f.lastCommit[i].Load(); last == nil || last.Before(since) {
				return false
			}
		}
		return true
	})
}

func (f *loginFleet) runWorker(ctx context.Context, _ int) {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			began := time.Now()
			if _, err := p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "out"}); err != nil {
				return err
			}
			f.lastCommit[batch[0].Partition].Store(&began)
		}
	}
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: f.config(), Transactions: &kafka.FenceConfig{}, Work: work}, f.options()...)
	if err != nil {
		f.t.Error(err)
		return
	}
	<-ctx.Done()
	_ = w.Close(context.WithoutCancel(ctx))
}

func (f *loginFleet) runPlain(ctx context.Context, process int) {
	s, err := kgo.NewGroupTransactSession(append(f.options(), kgo.ConsumerGroup(f.group), kgo.ConsumeTopics("in"), kgo.TransactionalID(fmt.Sprint("plain", process)))...)
	if err != nil {
		f.t.Error(err)
		return
	}
	defer s.Close()
	for retry.Sleep(ctx, 10*time.Millisecond) == nil {
		fetches := s.PollFetches(ctx)
		began := time.Now()
		if fetches.NumRecords() == 0 || s.Begin() != nil {
			continue
		}
		err := s.ProduceSync(ctx, &kgo.Record{Topic: "out"}).FirstErr()
		if committed, _ := s.End(ctx, err == nil); committed {
			fetches.EachRecord(func(r *kgo.Record) { f.lastCommit[r.Partition].Store(&began) })
		}
	}
}
