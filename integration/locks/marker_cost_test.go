//go:build linux

package locks_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// Each fenced name has a producer of its own, and DescribeProducers would list them all.
func TestOccasionalWriteDoesNotListEarlierProducers(t *testing.T) {
	testutil.FullOnly(t)
	servers := kafkaBackend(t)
	requests := new(requestTexts)
	client, err := kafka.Open(bounded(t), kafka.Config{Group: servers.Group, Owner: "leader"}, kgo.SeedBrokers(servers.Brokers...), kgo.WithHooks(requests))
	testutil.Must(t, err)
	defer shutDown(client)
	topic := newName("orders")
	testutil.Must(t, client.CreateTopic(bounded(t), topic, 1))
	lock := withLock(client, kafkaFenceBody(client, topic))
	for i := range 100 {
		testutil.Must(t, lock(bounded(t), fmt.Sprint("order/", i)))
	}

	held, err := client.Acquire(bounded(t), "leader")
	testutil.Must(t, err)
	defer held.Release(bounded(t))
	w, err := client.TakeOver(bounded(t), held)
	testutil.Must(t, err)
	requests.take()
	for range 3 {
		_, err := w.Write(bounded(t), &kgo.Record{Topic: topic})
		testutil.Must(t, err)
		time.Sleep(2500 * time.Millisecond) // After such a pause, the next write needs a confirmed marker.
	}
	if n := requests.take()["DescribeProducers"]; n > 0 {
		t.Errorf("three writes sent %d DescribeProducers requests", n)
	}
}
