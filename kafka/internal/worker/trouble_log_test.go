package worker_test

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

// failingFor returns a handler that fails on offset 2 for some time.
func failingFor(d time.Duration, err error) handleFunc {
	repaired := time.Now().Add(d)
	return func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		if r.Offset == 2 && time.Now().Before(repaired) {
			return nil, err
		}
		return forward(ctx, r)
	}
}

func TestLogOfADeadLetterHasItsRecordAndAttempts(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.Produce(1, 0, 5)
		w.startHandler("a", failingFor(time.Hour, errBadRecord), func(c *kafka.WorkerConfig) { c.MaxAttempts = 4 })
		time.Sleep(10 * time.Second)
		log.Want(t, "kind=dead_letter .* topic=work partition=0 offset=2 dead_letter_topic=dead attempt=4 .*bad record")
	})
}

func TestLogOfABlockedPartitionHasItsRecordAndEnd(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.Produce(1, 0, 5)
		w.startHandler("a", failingFor(20*time.Second, errBadRecord), func(c *kafka.WorkerConfig) { c.DeadLetterTopic = "" })
		time.Sleep(time.Minute)
		log.Want(t, "ERROR .* kind=blocked .* topic=work partition=0 offset=2 .*tenure sink skip", "msg=recovered kind=blocked")
	})
}

func TestOutageOfADependencyLogsOnceForAllPartitions(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 12, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.Produce(12, 0, 5)
		w.startHandler("a", failingFor(90*time.Second, kafka.ErrRetry))
		time.Sleep(2 * time.Minute)
		log.Want(t, "kind=work_failed", "affected=12", "msg=recovered kind=work_failed")
	})
}

func TestLogNamesTheRecordOfAHungCall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.Produce(1, 0, 1)
		w.startHandler("a", func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			return nil, retry.Sleep(ctx, 70*time.Second)
		})
		time.Sleep(55 * time.Second)
		log.Want(t)
		time.Sleep(20 * time.Second)
		log.Want(t, "kind=waiting .* offset=0 .*has not returned", "msg=recovered kind=waiting")
	})
}

func TestCloseUnderABacklogLogsNoWarning(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.produceKeyed(200, func(offset int) int { return max(offset, 150) }, 0)
		slow := func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			return nil, retry.Sleep(ctx, 2*time.Second)
		}
		a := w.startHandler("a", slow, concurrently)
		time.Sleep(4500 * time.Millisecond)
		testutil.Must(t, a.Close(w.Ctx()))
		log.Want(t)
	})
}

func TestLogExplainsTheMoveOfAFailingPartition(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.startHandler("healthy", forward)
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.startHandler("faulty", failingFor(time.Hour, kafka.ErrRetry))
		time.Sleep(10 * time.Second)
		for i := range 30 {
			w.Produce(2, i, 1)
			time.Sleep(time.Second)
		}
		log.Want(t, "kind=work_failed .* offset=2", "so that another member can try it")
	})
}

func TestLogShowsTheErrorBehindAnAbortThatHangs(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.startHandler("a", forward)
		w.Produce(1, 0, 1)
		time.Sleep(5 * time.Second)
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "out", Err: kerr.MessageTooLarge, Count: -1})
		transactional := func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionalID != nil }
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ConcurrentTransactions, Count: -1, When: transactional})
		w.Produce(1, 1, 1)
		time.Sleep(30 * time.Second)
		if !regexp.MustCompile(`abort after this error: .*out.*MESSAGE_TOO_LARGE`).MatchString(log.String()) {
			t.Errorf("the log has %s", log)
		}
	})
}

func TestLogShowsTheEndOfABlockOnTheLastRecord(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.Produce(1, 0, 3)
		w.startHandler("a", failingFor(time.Hour, errBadRecord), func(c *kafka.WorkerConfig) { c.DeadLetterTopic = "" })
		time.Sleep(10 * time.Second)
		o := w.operator()
		status := o.await("the record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
		o.wantOutcome(o.send(sinkctl.Skip, status, 3), sinkctl.Applied)
		time.Sleep(10 * time.Second)
		log.Want(t, "kind=blocked", "msg=recovered kind=blocked")
	})
}
