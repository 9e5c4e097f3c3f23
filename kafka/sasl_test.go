package kafka

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// closingMechanism is a sasl.ClosingMechanism that counts the calls of Close.
type closingMechanism struct {
	sasl.Mechanism
	closes atomic.Int32
}

func (m *closingMechanism) Close() { m.closes.Add(1) }

func TestTheUsersSASLMechanismStaysOpen(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := fakeBrokers(t, 3, kfake.SeedTopics(1, "work"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"))
		mechanism := &closingMechanism{Mechanism: plain.Auth{User: "app", Pass: "secret"}.AsMechanism()}
		opts = append(opts, kgo.SASL(mechanism))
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
	})
}
