//go:build linux

package healing

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sink"
)

const podVariable = "TENURE_TEST_HEALING_POD"

// program names what a pod runs.
type program string

const (
	plain           program = "franz-go"
	handle          program = "Handle"
	work            program = "Work"
	cassandraSink   program = "sink"
	kafkaShards     program = "shards on Kafka"
	cassandraShards program = "shards on Cassandra"
)

// pod is one process. All its settings are the defaults.
type pod struct {
	Program        program
	Name           string
	Fleet          string // The name of the group, the input topic, the set and the table.
	Service        string
	Brokers, Nodes []string
	Keyspace       string
	CrashAfter     time.Duration // From the first call. 0 means never.
}

// runPod runs until its input ends.
func runPod(spec string) {
	var p pod
	if err := json.Unmarshal([]byte(spec), &p); err != nil {
		log.Fatal(err)
	}
	slog.SetLogLoggerLevel(slog.LevelError)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	run := map[program]func(context.Context) error{
		plain:           p.runPlain,
		handle:          p.runHandle,
		work:            p.runWork,
		cassandraSink:   p.runSink,
		kafkaShards:     p.runShards,
		cassandraShards: p.runShards,
	}[p.Program]
	if err := run(ctx); err != nil && ctx.Err() == nil {
		log.Fatalf("%s of %s: %v", p.Name, p.Program, err)
	}
}

var (
	processor  sync.Mutex
	busyUntil  time.Time
	armedCrash sync.Once
)

// process calls the service, and then takes the pod's only processor.
func (p pod) process(ctx context.Context, partition int32, record string) error {
	if p.CrashAfter > 0 {
		armedCrash.Do(func() { time.AfterFunc(p.CrashAfter, func() { os.Exit(2) }) })
	}
	if _, err := p.get(ctx, fmt.Sprintf("/call/%s/%d/%s", p.Name, partition, record)); err != nil {
		return err
	}
	time.Sleep(reserveProcessor())
	return nil
}

// reserveProcessor returns the time until a record is done. A pod can make up for a short delay, so that a busy machine does not
// lower its capacity.
func reserveProcessor() time.Duration {
	processor.Lock()
	defer processor.Unlock()
	if earliest := time.Now().Add(-8 * recordTime); busyUntil.Before(earliest) {
		busyUntil = earliest
	}
	busyUntil = busyUntil.Add(recordTime)
	return time.Until(busyUntil)
}

var client = http.Client{Timeout: callTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: partitions}}

func (p pod) get(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.Service+path, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%w: %s", kafka.ErrRetry, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func (p pod) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.JoinGroup.Int16() {
		_, _ = p.get(context.Background(), "/join")
	}
}

func (p pod) options() []kgo.Opt { return []kgo.Opt{kgo.SeedBrokers(p.Brokers...), kgo.WithHooks(p)} }

func (p pod) group() kafka.Config {
	return kafka.Config{Group: p.Fleet, Owner: p.Name, Topics: []string{p.Fleet}, AllowSingleReplica: len(p.Brokers) == 1}
}

func (p pod) output(r *kgo.Record) *kgo.Record {
	return &kgo.Record{Topic: p.Fleet + "_out", Value: r.Value}
}

// runPlain retries each second. It has the session timeout and the heartbeats of a Worker.
func (p pod) runPlain(ctx context.Context) error {
	session, err := kgo.NewGroupTransactSession(append(p.options(),
		kgo.ConsumerGroup(p.Fleet), kgo.ConsumeTopics(p.Fleet), kgo.TransactionalID(p.Fleet+p.Name),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.SessionTimeout(15*time.Second), kgo.HeartbeatInterval(time.Second))...)
	if err != nil {
		return err
	}
	defer session.Close()
	for ctx.Err() == nil {
		records := session.PollRecords(ctx, 100).Records()
		for _, r := range records {
			for p.process(ctx, r.Partition, string(r.Value)) != nil && retry.Sleep(ctx, time.Second) == nil {
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if err := session.Begin(); err != nil {
			return err
		}
		for _, r := range records {
			session.Produce(ctx, p.output(r), nil)
		}
		if _, err := session.End(context.Background(), kgo.TryCommit); err != nil {
			return err
		}
	}
	return nil
}

func (p pod) runWorker(ctx context.Context, cfg kafka.WorkerConfig) error {
	cfg.Config = p.group()
	worker, err := kafka.NewWorker(ctx, cfg, p.options()...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Close(context.Background())
}

func (p pod) runHandle(ctx context.Context) error {
	return p.runWorker(ctx, kafka.WorkerConfig{Handle: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{p.output(r)}, p.process(ctx, r.Partition, string(r.Value))
	}})
}

func (p pod) runWork(ctx context.Context) error {
	return p.runWorker(ctx, kafka.WorkerConfig{Transactions: &kafka.FenceConfig{}, Work: func(ctx context.Context, partition *kafka.Partition) error {
		for {
			records, err := partition.Next(ctx)
			if err != nil {
				return err
			}
			var outputs []*kgo.Record
			for _, r := range records {
				if err := p.process(ctx, r.Partition, string(r.Value)); err != nil {
					return err
				}
				outputs = append(outputs, p.output(r))
			}
			if _, err := partition.CommitWith(context.WithoutCancel(ctx), records[len(records)-1], outputs...); err != nil {
				return err
			}
		}
	}})
}

func (p pod) store() cassandra.Config {
	return cassandra.Config{Keyspace: p.Keyspace, Owner: p.Name, AllowSingleReplica: len(p.Nodes) == 1}
}

func (p pod) runSink(ctx context.Context) error {
	db, err := cassandra.Connect(ctx, gocql.NewCluster(p.Nodes...), p.store())
	if err != nil {
		return err
	}
	defer db.Close()
	cfg := sink.Config{Kafka: p.group(), Client: p.options(), Session: db, Table: cassandra.FenceConfig{Keyspace: p.Keyspace, Table: p.Fleet}}
	insert := fmt.Sprintf("INSERT INTO %s.%s (part, entry) VALUES (?, ?)", p.Keyspace, p.Fleet)
	return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
		return []cassandra.Statement{cassandra.CQL(insert, r.Partition, r.Offset)}, p.process(context.Background(), r.Partition, string(r.Value))
	})
}

func (p pod) backend(ctx context.Context) (shard.Backend, error) {
	if p.Program == kafkaShards {
		return kafka.Shards(kafka.Config{Owner: p.Name, AllowSingleReplica: len(p.Brokers) == 1}, p.options()...)
	}
	db, err := cassandra.Connect(ctx, gocql.NewCluster(p.Nodes...), p.store())
	if err != nil {
		return nil, err
	}
	return cassandra.Shards(ctx, db, p.store())
}

// runShards polls the service for the records of each shard.
func (p pod) runShards(ctx context.Context) error {
	backend, err := p.backend(ctx)
	if err != nil {
		return err
	}
	return shard.Run(ctx, backend, shard.Config{Name: p.Fleet, Size: partitions}, func(ctx context.Context, n int, _ *ownership.Tenure) error {
		for {
			record, err := p.get(ctx, fmt.Sprint("/next/", n))
			switch {
			case err != nil:
			case record == "":
				err = retry.Sleep(ctx, recordInterval)
			default:
				err = p.process(ctx, int32(n), record)
			}
			if err != nil {
				return err
			}
		}
	})
}
