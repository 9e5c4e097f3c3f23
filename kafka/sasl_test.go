package kafka

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// closingMechanism is a sasl.ClosingMechanism that counts the calls of Close.
type closingMechanism struct {
	sasl.Mechanism
	closes atomic.Int32
}

func (m *closingMechanism) Close() { m.closes.Add(1) }

func TestTheUsersSASLMechanismStaysOpen(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "work"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	mechanism := &closingMechanism{Mechanism: plain.Auth{User: "app", Pass: "secret"}.AsMechanism()}
	opts := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.SASL(mechanism)}
	ctx := testContext(t)
	cfg := Config{Group: "g", Topics: []string{"work"}, Owner: "a"}

	client, err := Open(ctx, cfg, opts...)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Close(ctx); err != nil {
		t.Fatal(err)
	}
	wait := func(ctx context.Context, _ *Partition) error {
		<-ctx.Done()
		return nil
	}
	worker, err := NewWorker(ctx, WorkerConfig{Config: cfg, Work: wait}, opts...)
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if n := mechanism.closes.Load(); n != 0 {
		t.Errorf("Tenure has closed the mechanism %d times", n)
	}
}
