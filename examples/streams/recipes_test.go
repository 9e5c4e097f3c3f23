package streams

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func groupOf(topic string) kafka.Config {
	return kafka.Config{Group: topic, Topics: []string{topic}, Owner: "test"}
}

func produce(t *testing.T, opts []kgo.Opt, records ...*kgo.Record) {
	client, err := kgo.NewClient(opts...)
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
}

// committed returns the records that a topic has now.
func committed(t *testing.T, opts []kgo.Opt, topic string) (records []*kgo.Record) {
	client, err := kgo.NewClient(append(opts, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(250*time.Millisecond))...)
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for ctx.Err() == nil {
		records = append(records, client.PollFetches(ctx).Records()...)
	}
	return records
}

// wantResults takes sorted words of the form key=value.
func wantResults(t *testing.T, opts []kgo.Opt, want string) {
	t.Helper()
	got := pairs(committed(t, opts, "results"))
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		t.Errorf("the results are %v, want %s", got, want)
	}
}

func recordOf(topic, key string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte("1")}
}

func TestLateRecordsOfAnOrderAndItsReads(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		handler, err := Reads(startWorker(t, Orders(groupOf("orders")), opts))
		must(t, err)
		wantStatus := func(key, want string) {
			t.Helper()
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequest("GET", "/state/"+key, nil))
			if got := strings.TrimSpace(response.Body.String()); got != want {
				t.Errorf("%s has the value %q, want %q", key, got, want)
			}
		}
		produce(t, opts, recordOf("orders", "timely"), recordOf("orders", "unpaid"), recordOf("payments", "unordered"))
		time.Sleep(payWithin)
		wantStatus("timely", "orders")
		for range 3 { // The first round is within the grace period.
			produce(t, opts, recordOf("orders", "timely"), recordOf("payments", "timely"))
			time.Sleep(time.Minute)
			produce(t, opts, recordOf("orders", "unpaid"), recordOf("payments", "unpaid"), recordOf("payments", "unordered"), recordOf("orders", "unordered"))
		}
		time.Sleep(remember + time.Minute)
		wantResults(t, opts, "timely=paid unordered=cancelled unordered=refund unpaid=cancelled unpaid=refund")
		for _, key := range []string{"timely", "unpaid", "unordered"} {
			wantStatus(key, "404 page not found")
		}
	})
}

// The payment is sent in time, and its timestamp is after the deadline.
func TestPaymentOfAFastClockDuringDowntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		worker := startWorker(t, Orders(groupOf("orders")), opts)
		produce(t, opts, recordOf("orders", "paid"), recordOf("orders", "unpaid"))
		time.Sleep(time.Minute)
		must(t, worker.Close(t.Context()))

		payment := recordOf("payments", "paid")
		payment.Timestamp = time.Now().Add(50 * time.Minute)
		produce(t, opts, payment)
		time.Sleep(2 * payWithin)
		startWorker(t, Orders(groupOf("orders")), opts)
		time.Sleep(2 * time.Minute)
		wantResults(t, opts, "paid=paid unpaid=cancelled")
	})
}

func TestRecordWithoutATimestampCountsInTheCurrentMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in", "results")
		startWorker(t, CountByMinute(groupOf("in")), opts)
		withoutTimestamp := recordOf("in", "a")
		withoutTimestamp.Timestamp = time.UnixMilli(-1)
		produce(t, opts, withoutTimestamp)
		produce(t, opts, recordOf("in", "a"))
		time.Sleep(2 * time.Minute)
		wantResults(t, opts, "a=2")
	})
}

func TestDuplicatesPassAgainAfterTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in", "results")
		startWorker(t, Deduplicate(groupOf("in")), opts)
		for i, pause := range []time.Duration{9 * time.Minute, 65 * time.Second, 5 * time.Second} {
			produce(t, opts, &kgo.Record{Topic: "in", Key: []byte("a"), Value: fmt.Append(nil, i)})
			time.Sleep(pause)
		}
		wantResults(t, opts, "a=0 a=2")
	})
}

// The second stage starts after the broker has applied its retention to month-old records.
func TestTopicSettingsKeepOldRecordsForTheSecondStage(t *testing.T) {
	documented := map[string]string{}
	for _, m := range regexp.MustCompile(`--config ([\w.]+)=(\S+)`).FindAllStringSubmatch(readFiles(t, recipesPage), -1) {
		documented[m[1]] = m[2]
	}
	for want, settings := range map[string]map[string]string{"a/b=1": documented, "": {"retention.ms": "604800000"}} {
		synctest.Test(t, func(t *testing.T) {
			network := new(kfake.VirtualNetwork)
			cluster, err := kfake.NewCluster(kfake.Ports(9001, 9002, 9003), kfake.ListenFn(network.Listen), kfake.SeedTopics(3, "in", "by-customer-dead"))
			must(t, err)
			t.Cleanup(cluster.Close)
			must(t, cluster.CreateTopic("by-customer", 3, settings))
			must(t, cluster.CreateTopic("results", 3, settings))
			opts := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext)}

			produce(t, opts, &kgo.Record{Topic: "in", Value: []byte(`{"customer":"a/b"}`), Timestamp: time.Now().AddDate(0, -1, 0)})
			startWorker(t, Repartition(groupOf("in")), opts)
			time.Sleep(10 * time.Second)
			cluster.ApplyRetention()
			startWorker(t, CountByMinute(groupOf("by-customer")), opts)
			time.Sleep(90 * time.Second)
			cluster.ApplyRetention()
			wantResults(t, opts, want)
		})
	}
}

// The memory shares keep each batch far below Size.
func TestFlusherDoesNotWaitInABacklog(t *testing.T) {
	const backlog = 30_000
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in")
		var records []*kgo.Record
		for range backlog {
			records = append(records, &kgo.Record{Topic: "in", Value: make([]byte, 200), Timestamp: time.Now().Add(time.Hour)})
		}
		produce(t, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(50_000)), records...)
		var inserts, rows atomic.Int32
		flusher := &Flusher{Size: 5000, Wait: time.Second, Insert: func(_ context.Context, records []*kgo.Record) error {
			inserts.Add(1)
			rows.Add(int32(len(records)))
			return nil
		}}
		startWorker(t, kafka.WorkerConfig{Config: groupOf("in"), Work: flusher.Work, MaxBatch: flusher.Size, MaxBufferedBytes: 2 << 20}, opts)
		time.Sleep(10 * time.Second)
		if rows.Load() != backlog || inserts.Load() < 30 {
			t.Errorf("%d inserts have stored %d rows, want %d in at least 30", inserts.Load(), rows.Load(), backlog)
		}
	})
}

// namedRecord is a hook that keeps the record which an operator can skip.
type namedRecord struct {
	atomic.Pointer[ownership.TroubleRecord]
}

func (n *namedRecord) OnTrouble(e ownership.TroubleEvent) { n.CompareAndSwap(nil, e.Record) }

func TestFlusherSharesInsertsAndIsolatesABadRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in")
		send := func(bad int) {
			var records []*kgo.Record
			for i := range 300 {
				records = append(records, &kgo.Record{Topic: "in", Partition: int32(i / 100), Value: fmt.Append(nil, i != bad)})
			}
			produce(t, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner())), records...)
			time.Sleep(2 * time.Minute)
		}
		var inserts, rows atomic.Int32
		flusher := &Flusher{Size: 300, Wait: time.Second, Insert: func(_ context.Context, records []*kgo.Record) error {
			if slices.ContainsFunc(records, func(r *kgo.Record) bool { return string(r.Value) == "false" }) {
				return errors.New("invalid row")
			}
			inserts.Add(1)
			rows.Add(int32(len(records)))
			return nil
		}}
		var named namedRecord
		cfg := kafka.WorkerConfig{Config: groupOf("in"), Work: flusher.Work, MaxBatch: flusher.Size}
		cfg.Hooks = ownership.Hooks{&named}
		startWorker(t, cfg, opts)
		time.Sleep(time.Minute)
		send(-1)
		if inserts.Load() != 1 || rows.Load() != 300 {
			t.Errorf("%d inserts have stored %d rows", inserts.Load(), rows.Load())
		}
		send(42)
		if r := named.Load(); r == nil || r.Partition != 0 || r.Offset != 142 || rows.Load() != 542 {
			t.Errorf("%d rows are stored, and the named record is %v", rows.Load(), r)
		}
	})
}

func TestViewOfAChangelogCatchesUpAndFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		produce(t, opts, recordOf("orders", "a"))
		startWorker(t, Orders(groupOf("orders")), opts)
		time.Sleep(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var view sync.Map
		var first any
		err := Follow(ctx, "orders-state", &view, func() {
			first, _ = view.Load("a")
			produce(t, opts, recordOf("payments", "a"))
		}, opts...)
		if last, _ := view.Load("a"); first != "orders" || last != "paid" || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the status was %v, and is %v; %v", first, last, err)
		}
	})
}

const recipesPage = "../../docs/guides/stream-recipes.md"

func readFiles(t *testing.T, names ...string) (all string) {
	for _, name := range names {
		text, err := os.ReadFile(name)
		must(t, err)
		all += string(text)
	}
	return all
}

func TestManualShowsTheTestedCode(t *testing.T) {
	manual := readFiles(t, recipesPage, "../../docs/guides/timers.md", "../../docs/guides/testing.md", "../../docs/guides/worker.md", "../../docs/guides/state.md", "../../README.md")
	for _, name := range []string{"orders.go", "driver_guide_test.go", "reads.go", "deduplicate.go", "guides_test.go"} {
		_, code, _ := strings.Cut(readFiles(t, name), "\n)\n\n")
		for declaration := range strings.SplitAfterSeq(code, "\n}\n") {
			if code == "" || !strings.Contains(manual, strings.TrimSpace(declaration)) {
				t.Errorf("the manual lacks this code of %s:%s", name, declaration)
			}
		}
	}
}
