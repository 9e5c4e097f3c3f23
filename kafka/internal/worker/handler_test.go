package worker_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

type handleFunc = func(context.Context, *kgo.Record) ([]*kgo.Record, error)

var errBadRecord = errors.New("bad record")

// withOutputs runs a test with the topics "out" and "dead", which have one partition each.
func withOutputs(t *testing.T, partitions int, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, partitions, kfake.SeedTopics(1, "out", "dead"))) })
}

func forward(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	r.Topic = "out"
	return []*kgo.Record{r}, nil
}

func (w *world) startHandler(name string, handle handleFunc, change ...func(*kafka.WorkerConfig)) *testWorker {
	return w.startWorker(name, func(c *kafka.WorkerConfig) {
		c.Handle = handle
		c.DeadLetterTopic = "dead"
		for _, f := range change {
			f(c)
		}
	})
}

func concurrently(c *kafka.WorkerConfig) { c.Concurrency = 16 }

// wantCopies checks that a topic has the values of these offsets of partition 0, in order.
func (w *world) wantCopies(topic string, offsets ...int) {
	w.T.Helper()
	var got []int
	for _, r := range w.CommittedRecords(topic) {
		if number, ok := strings.CutPrefix(string(r.Value), "0/"); ok {
			offset, _ := strconv.Atoi(number)
			got = append(got, offset)
		}
	}
	if !slices.Equal(got, offsets) {
		w.T.Errorf("%s has %v, want %v", topic, got, offsets)
	}
}

// offsetsBelow returns the numbers from 0 to end-1, without some.
func offsetsBelow(end int, without ...int) (offsets []int) {
	for i := range end {
		if !slices.Contains(without, i) {
			offsets = append(offsets, i)
		}
	}
	return offsets
}

func TestHandleConfigFaults(t *testing.T) {
	group := kafka.Config{Group: "g", Topics: []string{"work"}, Owner: "o"}
	_, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{
		Config: group, Handle: forward, Work: copying, ExternalOffsets: true,
		Concurrency: -1, MaxAttempts: -1, MaxConsecutiveRejections: -1, DeadLetterTopic: "work",
	})
	kafkatest.WantFaults(t, err, "WorkerConfig.Work", "WorkerConfig.ExternalOffsets", "WorkerConfig.Concurrency", "WorkerConfig.MaxAttempts",
		"WorkerConfig.MaxConsecutiveRejections", "WorkerConfig.DeadLetterTopic")
	_, err = kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: group, Work: copying, Concurrency: 2})
	kafkatest.WantFaults(t, err, "WorkerConfig.Handle")
	withOutputs(t, 1, func(t *testing.T, w *world) {
		_, err := kafka.NewWorker(w.Ctx(), kafka.WorkerConfig{Config: w.cfg, Handle: forward, DeadLetterTopic: "missing"}, w.Opts(w.Dial)...)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "DeadLetterTopic") {
			t.Error(err)
		}
	})
}

func TestBadRecordsBecomeDeadLetters(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 40)
		var attempts [40]atomic.Int32
		a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			switch attempt := attempts[r.Offset].Add(1); {
			case r.Offset == 3:
				r.Value = nil // The dead letter must have the original.
				return kafkatest.Text("0/-1"), errBadRecord
			case r.Offset == 7:
				panic("bad record")
			case r.Offset == 11 && attempt < 3:
				return nil, errBadRecord
			case r.Offset == 20:
				return kafkatest.Text("0/-1", strings.Repeat("x", 2<<20)), nil
			case r.Offset == 39:
				return nil, nil
			}
			return forward(ctx, r)
		}, concurrently)
		w.untilCommitted(1, 40)
		w.wantCopies("out", offsetsBelow(39, 3, 7, 20)...)
		w.wantCopies("dead", 3, 7, 20)
		if attempts[3].Load() != 3 || attempts[21].Load() != 1 || a.node.Heard("rejected: record at offset") != 3 || a.node.Heard("in the dead-letter topic") != 3 {
			t.Errorf("%d attempts of a bad record and %d of a good one; want 3 reports", attempts[3].Load(), attempts[21].Load())
		}
		const want = "[{tenure-dead-letter 1} {tenure-group g} {tenure-topic work} {tenure-partition 0} {tenure-offset 3} {tenure-timestamp %d} {tenure-error bad record}]"
		sent := w.CommittedRecords("work")[3].Timestamp.UnixMilli()
		if got := fmt.Sprintf("%s", w.CommittedRecords("dead")[0].Headers); got != fmt.Sprintf(want, sent) {
			t.Error(got)
		}
	})
}

func TestOutageMakesNoDeadLetter(t *testing.T) {
	fail := func(err error) func() ([]*kgo.Record, error) {
		return func() ([]*kgo.Record, error) { return nil, fmt.Errorf("calling: %w", err) }
	}
	for name, fault := range map[string]func() ([]*kgo.Record, error){
		"ErrRetry":      fail(kafka.ErrRetry),
		"network":       fail(syscall.ECONNREFUSED),
		"Cassandra":     fail(errors.New("gocql: no hosts available in the pool")),
		"MySQL":         fail(errors.New("Error 1040 (08004): Too many connections")),
		"missing topic": func() ([]*kgo.Record, error) { return []*kgo.Record{{Topic: "missing"}}, nil },
		"closed gocql":  fail(errors.New("session has been closed")),
		"certificate":   fail(&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}),
		"proxy":         fail(io.EOF),
		"Goexit":        func() ([]*kgo.Record, error) { runtime.Goexit(); return nil, nil },
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				w.Produce(1, 0, 30)
				repaired := time.Now().Add(10 * time.Second)
				w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if r.Offset >= 5 && r.Offset%2 == 1 && time.Now().Before(repaired) {
						return fault()
					}
					return forward(ctx, r)
				}, concurrently)
				time.Sleep(9 * time.Second)
				w.wantOffset(5)
				w.untilCommitted(1, 30)
				w.wantCopies("out", offsetsBelow(30)...)
				w.wantCopies("dead")
			})
		})
	}
}

func TestRetriesRepeatFewGoodRecords(t *testing.T) {
	testutil.SkipIfShort(t)
	const records = 200
	for name, c := range map[string]struct {
		lasts       time.Duration
		output      []*kgo.Record
		err         error
		concurrency int
		wantCalls   int32
	}{
		"short outage":            {lasts: 2 * time.Second, err: kafka.ErrRetry, concurrency: 16, wantCalls: 1},
		"outage beside successes": {lasts: 7 * time.Second, err: kafka.ErrRetry, concurrency: 4, wantCalls: 1},
		"long outage":             {lasts: time.Minute, err: kafka.ErrRetry, concurrency: 16, wantCalls: 2},
		"bad record":              {lasts: time.Minute, err: errBadRecord, concurrency: 16, wantCalls: 2},
		"missing topic":           {lasts: time.Minute, output: []*kgo.Record{{Topic: "missing"}}, concurrency: 1, wantCalls: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				w.Produce(1, 0, records)
				repaired := time.Now().Add(c.lasts)
				var calls [records]atomic.Int32
				w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if r.Offset == 1 && time.Now().Before(repaired) {
						return c.output, c.err
					}
					time.Sleep(100 * time.Millisecond)
					calls[r.Offset].Add(1)
					return forward(ctx, r)
				}, func(cfg *kafka.WorkerConfig) {
					cfg.Concurrency = c.concurrency
					cfg.DeadLetterTopic = ""
				})
				time.Sleep(c.lasts + time.Minute)
				w.wantCopies("out", offsetsBelow(records)...)
				for offset := range calls {
					if n := calls[offset].Load(); n > c.wantCalls {
						t.Fatalf("record %d was handled %d times, want at most %d", offset, n, c.wantCalls)
					}
				}
			})
		})
	}
}

func TestBatchesGrowAgainInARecreatedTopic(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 100)
		var largest atomic.Int64
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = eachBatch(func(batch []*kgo.Record) error {
				if slices.ContainsFunc(batch, func(r *kgo.Record) bool { return string(r.Value) == "0/90" }) {
					return errBadRecord
				}
				if len(batch[0].Value) == len("0/100") {
					largest.Store(max(largest.Load(), int64(len(batch))))
				}
				return nil
			})
		})
		w.untilCommitted(1, 90)
		time.Sleep(time.Minute)
		recreate(t, w)
		w.Produce(1, 100, 50)
		time.Sleep(time.Minute)
		if n := largest.Load(); n < 49 {
			t.Errorf("the largest batch of the new topic has %d records", n)
		}
	})
}

type panickingFetchHook struct{ offset int64 }

func (h panickingFetchHook) OnFetchRecordBuffered(r *kgo.Record) {
	if r.Offset == h.offset {
		panic("cannot decrypt")
	}
}

func TestFetchHookBlocksOnlyAtItsRecord(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 100)
		w.startWorker("a", func(c *kafka.WorkerConfig) { c.Handle = forward }, kgo.WithHooks(panickingFetchHook{40}))
		time.Sleep(time.Minute)
		w.wantOffset(40)
	})
}

func TestRecordsContextEndsWithTheCall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1)
		started := make(chan struct{})
		a := w.startHandler("a", func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			close(started)
			return nil, retry.Sleep(r.Context, time.Hour)
		})
		<-started
		testutil.Must(t, a.Close(w.Ctx()))
	})
}

func TestHandleCompressesAsKgoDoes(t *testing.T) {
	for want, opts := range map[kgo.CompressionCodecType][]kgo.Opt{
		kgo.CodecSnappy: nil,
		kgo.CodecNone:   {kgo.ProducerBatchCompression(kgo.NoCompression())},
		kgo.CodecGzip:   {kgo.ProducerBatchCompression(kgo.GzipCompression())},
	} {
		withOutputs(t, 1, func(t *testing.T, w *world) {
			w.Produce(1, 0, 1)
			handle := func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
				return kafkatest.Text(strings.Repeat("x", 1000)), nil
			}
			w.startWorker("a", func(c *kafka.WorkerConfig) { c.Handle = handle }, opts...)
			w.untilCommitted(1, 1)
			if got := w.CommittedRecords("out")[0].Attrs.CompressionType(); got != uint8(want) {
				t.Errorf("the codec is %d, want %d", got, want)
			}
		})
	}
}

func TestCompactedDeadLetterTopicIsRefused(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		_, err := w.Admin().CreateTopic(w.Ctx(), 1, 1, map[string]*string{kclient.CleanupPolicy: new("compact,delete")}, "compacted")
		testutil.Must(t, err)
		_, err = kafka.NewWorker(w.Ctx(), kafka.WorkerConfig{Config: w.cfg, Handle: forward, DeadLetterTopic: "compacted"}, w.Opts(w.Dial)...)
		kafkatest.WantFaults(t, err, "topic compacted: cleanup.policy")
	})
}

func TestLimitOfDeadLettersOutlastsRestarts(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		send := w.transactionalProducer()
		for _, name := range []string{"a", "b", "c"} {
			worker := w.startHandler(name, func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, errBadRecord }, concurrently)
			send(6, kgo.TryCommit)
			time.Sleep(3 * time.Second)
			send(1, kgo.TryAbort) // The commit past it must keep the count.
			time.Sleep(3 * time.Second)
			if blocked := worker.node.Heard(kafka.ErrTooManyRejections.Error()) > 0; blocked != (name != "a") {
				t.Errorf("%s is blocked: %v", name, blocked)
			}
			testutil.Must(t, worker.Close(w.Ctx()))
		}
		w.startHandler("repaired", forward)
		time.Sleep(5 * time.Second)
		if dead, out := len(w.CommittedRecords("dead")), len(w.CommittedRecords("out")); dead != 10 || out != 8 {
			t.Errorf("%d dead letters and %d outputs", dead, out)
		}
	})
}

func TestSlowHandleCommitsEverySecondAndStopsAtOnce(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1000)
		w.cfg.Timing.Stall = 4 * time.Second
		var handled atomic.Int64
		a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if retry.Sleep(ctx, 30*time.Millisecond) != nil {
				return nil, errBadRecord // An error that hides the cancellation.
			}
			handled.Add(1)
			return forward(ctx, r)
		}, func(c *kafka.WorkerConfig) { c.MaxAttempts = 1 })
		time.Sleep(5500 * time.Millisecond)
		if committed := w.offsets()[0]; committed < 130 {
			t.Errorf("%d records are committed", committed)
		}
		began := time.Now()
		testutil.Must(t, a.Close(w.Ctx()))
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("Close took %v", took)
		}
		w.wantCopies("out", offsetsBelow(int(handled.Load()))...)
		w.wantCopies("dead")
	})
}

func TestSlowWorkStaysWithinStall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 500)
		y := newDeliveries()
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Timing.Stall = 4 * time.Second
			c.Work = eachBatch(func(batch []*kgo.Record) error {
				y.add(batch...)
				time.Sleep(time.Duration(len(batch)) * 20 * time.Millisecond)
				return nil
			})
		})
		time.Sleep(12 * time.Second)
		w.wantOffset(500)
		y.wantOnce(t, 500)
	})
}

// eachBatch returns Work that commits a batch if process accepts it. With transactions it also copies the batch to "out".
func eachBatch(process func([]*kgo.Record) error) func(context.Context, *kafka.Partition) error {
	return func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err == nil {
				err = process(batch)
			}
			if err == nil && p.Writer() != nil {
				_, err = copyOut(ctx, p, batch)
			} else if err == nil {
				_, err = p.Commit(ctx, batch[len(batch)-1])
			}
			if err != nil {
				return err
			}
		}
	}
}
