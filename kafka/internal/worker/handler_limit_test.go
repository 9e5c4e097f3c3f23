package worker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

var errUnrecognised = errors.New("status 503")

func TestLimitOfDeadLettersHoldsThroughAFilter(t *testing.T) {
	testutil.SkipIfShort(t)
	for every, want := range map[int64]int{5: 11, 2: 15} {
		withOutputs(t, 1, func(t *testing.T, w *world) {
			w.Produce(1, 0, 300)
			var repaired atomic.Bool
			handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				switch {
				case r.Offset%every == every-1:
					return nil, nil
				case !repaired.Load():
					return nil, errUnrecognised
				}
				return forward(ctx, r)
			}
			for _, lifetime := range []time.Duration{time.Second, 2 * time.Second, 2 * time.Minute} {
				worker := w.startHandler(fmt.Sprint("a", lifetime), handle)
				time.Sleep(lifetime)
				testutil.Must(t, worker.Close(w.Ctx()))
			}
			repaired.Store(true)
			w.startHandler("b", handle)
			w.untilCommitted(1, 300)
			if dead := len(w.CommittedRecords("dead")); dead != want {
				t.Errorf("one record in %d is ignored: %d dead letters, want %d", every, dead, want)
			}
		})
	}
}

// A faulty release runs beside a healthy one, so its partitions keep leaving and returning.
func TestLimitOfDeadLettersHoldsThroughMoves(t *testing.T) {
	testutil.SkipIfShort(t)
	const partitions = 4
	withOutputs(t, partitions, func(t *testing.T, w *world) {
		w.startHandler("healthy", forward)
		sent := 0
		for range 4 {
			faulty := w.startHandler("faulty", func(context.Context, *kgo.Record) ([]*kgo.Record, error) { panic("nil map") })
			for range 10 {
				time.Sleep(2 * time.Second)
				w.Produce(partitions, sent, 20)
				sent += 20
			}
			testutil.Must(t, faulty.Close(w.Ctx()))
		}
		w.untilCommitted(partitions, int64(sent))
		dead := map[byte]int{}
		for _, r := range w.CommittedRecords("dead") {
			dead[r.Value[0]]++
		}
		for partition, n := range dead {
			if n > 15 {
				t.Errorf("partition %c has %d dead letters", partition, n)
			}
		}
		if len(dead) == 0 {
			t.Error("the faulty release got no partition")
		}
	})
}

func TestTenthOfBadRecordsFlowsAgainAfterAnOutage(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 500)
		handle := func(outage bool) handleFunc {
			return func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				if r.Offset%10 == 2 || outage && r.Offset >= 200 {
					return nil, errUnrecognised
				}
				return forward(ctx, r)
			}
		}
		a := w.startHandler("a", handle(true))
		time.Sleep(time.Minute)
		testutil.Must(t, a.Close(w.Ctx()))
		w.wantOffset(210)
		b := w.startHandler("b", handle(false))
		w.untilCommitted(1, 500)
		if b.node.Heard(kafka.ErrTooManyRejections.Error()) > 0 {
			t.Error("the partition was blocked after the outage")
		}
	})
}

func TestMarkedRecordsAreRejectedAtOnceAndWithoutLimit(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 30)
		var calls atomic.Int32
		w.startHandler("a", func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
			calls.Add(1)
			return nil, fmt.Errorf("%w: %w", kafka.ErrBadRecord, context.DeadlineExceeded)
		})
		w.untilCommitted(1, 30)
		w.wantCopies("dead", offsetsBelow(30)...)
		if calls.Load() != 30 {
			t.Errorf("%d calls", calls.Load())
		}
	})
}

// panickingProduceHook panics for the key "hook".
type panickingProduceHook struct{}

func (panickingProduceHook) OnProduceRecordBuffered(r *kgo.Record) {
	if string(r.Key) == "hook" {
		panic("cannot encrypt")
	}
}

func TestInvalidOutputBecomesADeadLetter(t *testing.T) {
	outputs := []*kgo.Record{
		nil, {}, {Topic: "out of/tenant"}, {Topic: "out", Partition: -1}, {Topic: "out", Timestamp: time.Unix(-5, 0)},
		{Topic: "out", Key: []byte("hook")}, {Topic: "out", Key: []byte("partitioner")},
	}
	partitioner := kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
		return func(r *kgo.Record, _ int) int {
			if string(r.Key) == "partitioner" {
				panic("the key is too short")
			}
			return int(r.Partition)
		}
	})
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 20)
		handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			switch i := int(r.Offset / 2); {
			case r.Offset%2 == 0 || i > len(outputs):
				return forward(ctx, r)
			case i == len(outputs):
				_, err := http.Get("no-scheme/hook")
				return nil, err
			default:
				return outputs[i : i+1], nil
			}
		}
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Handle = handle
			c.DeadLetterTopic = "dead"
			c.Transactions = &kafka.FenceConfig{Partitioner: partitioner}
		}, kgo.WithHooks(panickingProduceHook{}))
		w.untilCommitted(1, 20)
		bad := []int{1, 3, 5, 7, 9, 11, 13, 15}
		w.wantCopies("dead", bad...)
		w.wantCopies("out", offsetsBelow(20, bad...)...)
	})
}

func TestRecordWithoutTimestampIsForwarded(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		none := time.UnixMilli(-1)
		testutil.Must(t, w.Client().ProduceSync(w.Ctx(), &kgo.Record{Topic: "work", Value: []byte("0/0"), Timestamp: none}).FirstErr())
		w.startHandler("a", forward)
		w.untilCommitted(1, 1)
		if out := w.CommittedRecords("out"); len(out) != 1 || !out[0].Timestamp.Equal(none) {
			t.Errorf("the output is %v", out)
		}
	})
}
