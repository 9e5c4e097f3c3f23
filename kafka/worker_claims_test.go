package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// startAndClose starts a Worker that outputs nothing, and closes it.
func startAndClose(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	handle := func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
	worker, err := NewWorker(ctx, WorkerConfig{Config: cfg, Handle: handle}, opts...)
	return errors.Join(err, worker.Close(ctx))
}

func createOrders(t *testing.T, opts []kgo.Opt) {
	_, err := admin(t, opts).CreateTopic(t.Context(), 2, 1, nil, "orders")
	testutil.Must(t, err)
}

func TestWorkersCreateTheirClaimsTopicOnce(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		createOrders(t, opts)
		start := func(owner string) {
			if err := startAndClose(t.Context(), Config{Group: "g", Topics: []string{"orders"}, Owner: owner}, opts); err != nil {
				t.Error(err)
			}
		}
		var all sync.WaitGroup
		for i := range 5 {
			all.Go(func() { start(fmt.Sprint("p", i)) })
		}
		all.Wait()
		wantTopics(t, opts, "g-claims", "orders")

		brokers.ControlKey(kmsg.CreateTopics.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			t.Error("a Worker asked to create an existing topic")
			return nil, kerr.RequestTimedOut, true
		})
		start("later")
	})
}

func TestRefusedWorkerCreatesNothing(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, _ *kfake.Cluster, opts []kgo.Opt) {
		createOrders(t, opts)
		for want, cfg := range map[string]Config{
			"set AllowSingleReplica": {Group: "g", Owner: "a", Topics: []string{"orders"}},
			"topic order is missing": {Group: "g", Owner: "a", Topics: []string{"order"}, AllowSingleReplica: true},
		} {
			began := time.Now()
			kafkatest.WantFaults(t, startAndClose(t.Context(), cfg, opts), want)
			if waited := time.Since(began); waited > time.Second {
				t.Errorf("the error %q took %v", want, waited)
			}
		}
		wantTopics(t, opts, "orders")
	})
}

func TestWorkerReplacesConsumersOnlyAfterCreateClaimsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		w.cfg.Hooks = ownership.Hooks{}
		w.cfg.ClaimsTopic = "missing"
		w.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("work"))
		settle()
		opts := w.Opts(w.Dial)
		for range 2 { // A refusal that had created the topic would not repeat.
			kafkatest.WantFaults(t, startAndClose(w.Ctx(), w.cfg, opts), "to replace the consumers, call CreateClaimsTopic")
		}
		testutil.Must(t, CreateClaimsTopic(w.Ctx(), w.cfg, opts...))
		testutil.Must(t, startAndClose(w.Ctx(), w.cfg, opts))
	})
}

func TestWorkerRefusesAnotherClaimsTopicThanItsGroupHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		w.cfg.Hooks = ownership.Hooks{}
		w.startWorker("first", func(c *WorkerConfig) { c.Handle = kafkatest.CopyPair })
		settle()
		mistyped := w.cfg
		mistyped.ClaimsTopic = "g-clams"
		kafkatest.WantFaults(t, startAndClose(w.Ctx(), mistyped, w.Opts(w.Dial)), "give every member the same ClaimsTopic")
		testutil.Must(t, startAndClose(w.Ctx(), w.cfg, w.Opts(w.Dial)))
	})
}

func TestCommandForADeniedCreationFitsOneBroker(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
		createOrders(t, opts)
		brokers.ControlKey(kmsg.CreateTopics.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
			brokers.KeepControl()
			response := request.ResponseKind().(*kmsg.CreateTopicsResponse)
			response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "g-claims", ErrorCode: kerr.TopicAuthorizationFailed.Code}}
			return response, nil, true
		})
		err := startAndClose(t.Context(), Config{Group: "g", Owner: "a", Topics: []string{"orders"}, AllowSingleReplica: true}, opts)
		if err == nil || !strings.Contains(err.Error(), "--replication-factor 1 ") {
			t.Errorf("got %v, want a command for one replica", err)
		}
	})
}
