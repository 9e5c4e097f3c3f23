package streams

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func groupOf(topic string) kafka.Config {
	return kafka.Config{Group: topic, Topics: []string{topic}, Owner: "test"}
}

// past returns a record whose timestamp is that long after the start of an earlier day.
func past(topic, key, value string, at time.Duration) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC).Add(at)}
}

func produce(t *testing.T, opts []kgo.Opt, records ...*kgo.Record) {
	client, err := kgo.NewClient(opts...)
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
}

// wantResults takes sorted words of the form key=value@minute.
func wantResults(t *testing.T, opts []kgo.Opt, want string) {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.ConsumeTopics("results"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	var got []string
	for ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			got = append(got, fmt.Sprintf("%s=%s@%d", r.Key, r.Value, r.Timestamp.UTC().Minute()))
		}
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		t.Errorf("the results are %v, want %s", got, want)
	}
}

func TestOrdersInABacklogAndTheirReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		produce(t, opts, past("payments", "early", "", 0), past("orders", "late", "", 0), past("orders", "timely", "", 0), past("orders", "early", "", time.Second),
			past("payments", "timely", "", 14*time.Minute), past("payments", "late", "", 20*time.Minute), &kgo.Record{Topic: "orders", Key: []byte("open")})
		handler, err := Reads(startWorker(t, Orders(groupOf("orders")), opts))
		must(t, err)
		wantResults(t, opts, "early=paid@0 late=cancelled@15 late=refund@35 timely=paid@14")
		for key, want := range map[string]string{"open": "orders", "late": "404 page not found\n"} {
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequest("GET", "/state/"+key, nil))
			if got := response.Body.String(); got != want {
				t.Errorf("%s has the value %q", key, got)
			}
		}
	})
}

func TestOrdersWithoutKeysAreNotMatchedAndBlockNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		onePartition := append(slices.Clone(opts), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		produce(t, onePartition, past("orders", "", "", 0), past("payments", "", "", 0))
		produce(t, onePartition, past("orders", "a", "", time.Minute), past("payments", "a", "", 2*time.Minute))
		startWorker(t, Orders(groupOf("orders")), opts)
		wantResults(t, opts, "a=paid@2")
	})
}

func TestDuplicatesPassAgainAfterTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in", "results")
		produce(t, opts, past("in", "a", "1", 0), past("in", "a", "2", 9*time.Minute), past("in", "a", "3", 10*time.Minute))
		startWorker(t, Deduplicate(groupOf("in")), opts)
		wantResults(t, opts, "a=1@0 a=3@10")
	})
}

func TestWindowsAfterARepartitionKeepTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "in", "by-customer", "results")
		const value = `{"customer":"a/b"}`
		produce(t, opts, past("in", "1", value, 0), past("in", "2", value, time.Minute), past("in", "3", value, 59*time.Second))
		startWorker(t, CountByMinute(groupOf("by-customer")), opts)
		startWorker(t, kafka.WorkerConfig{Config: groupOf("in"), Handle: ByCustomer}, opts)
		wantResults(t, opts, "a/b=1@1 a/b=2@0")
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
		produce(t, opts, &kgo.Record{Topic: "orders", Key: []byte("a")})
		startWorker(t, Orders(groupOf("orders")), opts)
		time.Sleep(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var view sync.Map
		var wasOpen bool
		err := Follow(ctx, "orders-state", &view, func() {
			_, wasOpen = view.Load("a")
			produce(t, opts, &kgo.Record{Topic: "payments", Key: []byte("a")})
		}, opts...)
		if _, isOpen := view.Load("a"); !wasOpen || isOpen || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the order was open: %v, and is open: %v; %v", wasOpen, isOpen, err)
		}
	})
}

func TestManualShowsTheTestedCode(t *testing.T) {
	read := func(names ...string) (all string) {
		for _, name := range names {
			text, err := os.ReadFile(name)
			must(t, err)
			all += string(text)
		}
		return all
	}
	manual := read("../../docs/timers.md", "../../docs/stream-recipes.md")
	for _, name := range []string{"orders.go", "orders_test.go", "reads.go", "deduplicate.go", "window.go", "repartition.go"} {
		if _, code, found := strings.Cut(read(name), "\n)\n\n"); !found || !strings.Contains(manual, code) {
			t.Errorf("the manual differs from %s", name)
		}
	}
}

func TestPaymentWithoutAnOrderIDIsRejected(t *testing.T) {
	_, err := match(t.Context(), &kgo.Record{Topic: "payments"})
	if !errors.Is(err, kafka.ErrBadRecord) {
		t.Errorf("got %v, want ErrBadRecord", err)
	}
}
