//go:build linux

package versions_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// testKafkaLocks covers the requests of the queue mode that differ between brokers: the proof that a group is empty,
// which the move from Slots and the removal of a dead holder need, and a fenced write under a session's group.
func (s servers) testKafkaLocks(t *testing.T) {
	const ttl = 15 * time.Second // New refuses a much shorter one on brokers with the default session timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	queue := kafka.Config{Group: "locks", Owner: "locker", Replicas: 1, AllowSingleReplica: true, Timing: ownership.Timing{TTL: ttl}}
	slots := queue
	slots.Slots = 1
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, slots, s.brokers))
	testutil.Must(t, kafka.CreateSlotsTopic(ctx, slots, s.brokers))
	client, err := kgo.NewClient(s.brokers)
	testutil.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "locked")
	testutil.Must(t, err)
	proxy, err := faultproxy.New(faultproxy.NewKafka(), net.JoinHostPort(s.broker, "9092"))
	testutil.Must(t, err)
	t.Cleanup(proxy.Close)

	old := s.openLocks(t, slots)
	first := s.openLocks(t, queue, kgo.Dialer(proxy.DialContext))
	second := s.openLocks(t, queue)
	held, err := old.Acquire(ctx, "lock")
	testutil.Must(t, err)

	held = takeOver(ctx, t, first, held, time.Second, func() error { return errors.Join(held.Release(ctx), old.Close(ctx)) })
	// A live holder is not removed, however long another process waits.
	held = takeOver(ctx, t, second, held, ttl+2*time.Second, func() error { return held.Release(ctx) })
	held = takeOver(ctx, t, first, held, 0, func() error { return held.Release(ctx) })
	held = takeOver(ctx, t, second, held, 0, func() error {
		proxy.Add(faultproxy.Rule{Ops: "*", Fate: faultproxy.Withhold, Times: -1})
		return nil
	})

	f, err := kafka.NewFence(ctx, second, kafka.FenceConfig{})
	testutil.Must(t, err)
	defer f.Close()
	w, err := f.TakeOver(ctx, held)
	testutil.Must(t, err)
	_, err = w.Write(ctx, &kgo.Record{Topic: "locked"})
	testutil.Must(t, err)
	testutil.Must(t, held.Release(ctx))
}

func (s servers) openLocks(t *testing.T, cfg kafka.Config, opts ...kgo.Opt) *kafka.Ownership {
	t.Helper()
	own, err := kafka.New(t.Context(), cfg, append(opts, s.brokers)...)
	testutil.Must(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_ = own.Close(ctx) // fails for a process that is cut off
	})
	return own
}

// takeOver lets next wait for a held lock, calls end after a delay, and returns the next tenure.
func takeOver(ctx context.Context, t *testing.T, next *kafka.Ownership, held *ownership.Tenure, delay time.Duration, end func() error) *ownership.Tenure {
	t.Helper()
	ended := make(chan error, 1)
	time.AfterFunc(delay, func() { ended <- errors.Join(held.Ensure(0), end()) })
	got, err := next.Acquire(ctx, held.Resource())
	testutil.Must(t, err)
	if held.State() == ownership.Held || got.Token() <= held.Token() {
		t.Errorf("token %d was granted while token %d is %s", got.Token(), held.Token(), held.State())
	}
	testutil.Must(t, <-ended)
	return got
}
