//go:build linux

package versions_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// testRefusedOutput covers how each version aborts a transaction, and how it explains the refusal of a timestamp.
func (s servers) testRefusedOutput(t *testing.T) {
	const inputs, tooLarge, tooOld, tooNew = 12, 3, 6, 9
	client := s.kafkaClient(t)
	limits := map[string]*string{"max.message.bytes": new("2000")}
	if s.kafkaVersion < "4" {
		limits["message.timestamp.difference.max.ms"] = new("3600000")
	} else { // The upper limit is an hour by default.
		limits["message.timestamp.before.max.ms"] = new("3600000")
	}
	for topic, settings := range map[string]map[string]*string{"refused-in": nil, "refused-out": limits, "refused-dead": nil} {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, settings, topic)
		testutil.Must(t, err)
	}
	wantOut, wantDead := map[string]int{}, map[string]int{}
	for i := range inputs {
		key := strconv.Itoa(i)
		testutil.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "refused-in", Key: []byte(key)}).FirstErr())
		if i == tooLarge || i == tooOld || i == tooNew {
			wantDead[key] = 1
		} else {
			wantOut[key] = 1
		}
	}

	var mu sync.Mutex
	calls := map[int64]int{}
	handle := func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		mu.Lock()
		defer mu.Unlock()
		calls[r.Offset]++
		out := &kgo.Record{Topic: "refused-out", Key: r.Key}
		switch r.Offset {
		case tooLarge:
			out.Value = make([]byte, 5000)
		case tooOld:
			out.Timestamp = r.Timestamp.Add(-2 * time.Hour)
		case tooNew:
			out.Timestamp = r.Timestamp.Add(2 * time.Hour)
		}
		return []*kgo.Record{out}, nil
	}
	cfg := kafka.WorkerConfig{Config: s.group(t, "refused", "refused-in"), Handle: handle, DeadLetterTopic: "refused-dead"}
	cfg.Hooks = ownership.Hooks{}
	worker, err := kafka.NewWorker(t.Context(), cfg, s.brokers, kgo.ProducerBatchCompression(kgo.NoCompression()))
	testutil.Must(t, err)
	defer worker.Close(t.Context())
	testutil.Await(t, 2*time.Minute, func() error {
		offsets, err := kadm.NewClient(client).FetchOffsets(kadm.RequireStable(t.Context()), "refused")
		if at := offsets["refused-in"][0].At; at != inputs {
			return fmt.Errorf("%d of %d inputs are committed (%v)", at, inputs, err)
		}
		return nil
	})
	if got := s.committedKeys(t, "refused-out"); !maps.Equal(got, wantOut) {
		t.Errorf("the outputs are %v, want %v", got, wantOut)
	}
	if got := s.committedKeys(t, "refused-dead"); !maps.Equal(got, wantDead) {
		t.Errorf("the dead letters are %v, want %v", got, wantDead)
	}
	mu.Lock()
	defer mu.Unlock()
	if calls[tooLarge] > 3 { // On a busy machine, the work can restart.
		t.Errorf("the bad record was handled %d times", calls[tooLarge])
	}
}

// testCommitAfterTakeOver holds an owner's commit until another producer has taken the transactional id over. The abort that follows
// the refusal must not give the former owner the new epoch.
func (s servers) testCommitAfterTakeOver(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, err := kadm.NewClient(s.kafkaClient(t)).CreateTopic(ctx, 1, 1, nil, "late-out")
	testutil.Must(t, err)
	proxy, err := faultproxy.New(faultproxy.NewKafka(), net.JoinHostPort(s.broker, "9092"))
	testutil.Must(t, err)
	t.Cleanup(proxy.Close)
	cfg := kafka.Config{Group: "late", Owner: "old", Replicas: 1, AllowSingleReplica: true, Hooks: ownership.Hooks{}}
	cfg.Timing = ownership.Timing{TTL: 3 * time.Minute, RequestTimeout: 20 * time.Second} // The held commit must not time out.
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, cfg, s.brokers))
	own := s.openLocks(t, cfg, kgo.Dialer(proxy.DialContext))
	tenure, err := own.Acquire(ctx, "lock")
	testutil.Must(t, err)
	defer tenure.Release(ctx)
	f, err := kafka.NewFence(ctx, own, kafka.FenceConfig{TransactionTimeout: time.Minute})
	testutil.Must(t, err)
	defer f.Close()
	w, err := f.TakeOver(ctx, tenure)
	testutil.Must(t, err)

	held := proxy.Add(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late})
	verdicts := make(chan fence.Verdict, 1)
	go func() {
		verdict, _ := w.Write(ctx, &kgo.Record{Topic: "late-out", Key: []byte("old")})
		verdicts <- verdict
	}()
	commit, err := held.Next(ctx)
	testutil.Must(t, err)
	successor := s.kafkaClient(t, kgo.TransactionalID("late/lock"))
	testutil.Must(t, successor.BeginTransaction())
	commit.Release()
	if verdict := <-verdicts; verdict != fence.NotApplied {
		t.Errorf("the former owner's write is %v", verdict)
	}
	testutil.Must(t, successor.ProduceSync(ctx, &kgo.Record{Topic: "late-out", Key: []byte("new")}).FirstErr())
	testutil.Must(t, successor.EndTransaction(ctx, kgo.TryCommit))
	if got := s.committedKeys(t, "late-out"); !maps.Equal(got, map[string]int{"new": 1}) {
		t.Errorf("the output is %v", got)
	}
}

func (s servers) kafkaClient(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, s.brokers)...)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// committedKeys counts the keys in a topic of one partition.
func (s servers) committedKeys(t *testing.T, topic string) map[string]int {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := s.kafkaClient(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testutil.Must(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("end")}).FirstErr())
	keys := map[string]int{}
	for keys["end"] == 0 {
		fetches := client.PollFetches(ctx)
		testutil.Must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { keys[string(r.Key)]++ })
	}
	delete(keys, "end")
	return keys
}
