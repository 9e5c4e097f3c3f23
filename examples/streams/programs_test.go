package streams

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/workertest"
	"github.com/tenure-go/tenure/ownership"
)

// A program is a recipe, or the Worker of a guide.
type program struct {
	topics   []string // The first is the input, unless recordOf names another.
	recordOf func(event) (topic, value string)
	// handlers is set if the program consists of Workers with Handle. It then also runs on test drivers.
	handlers *pipeline
	// start starts any other program, and returns a function that reads the output so far.
	start    func(t *testing.T, opts []kgo.Opt) (output func() []string)
	expected func(events []event, start time.Time) []string
	// timeout is how long after the last event the program can still have output, unless a timestamp is in the future.
	timeout time.Duration
}

var programs = map[string]program{
	"orders": {
		topics:   []string{"orders", "payments", "results", "orders-dead"},
		recordOf: twoTopics("orders", "7", "payments", "7"),
		handlers: pipelineOf(pairs, "results", "orders-dead", Orders(groupOf("orders"))),
		expected: expectedOrders,
		timeout:  16 * time.Minute,
	},
	"deduplicate": {
		topics:   []string{"in", "results"},
		handlers: pipelineOf(pairs, "results", "", Deduplicate(groupOf("in"))),
		expected: expectedUnique,
	},
	"window": {
		topics:   []string{"in", "results"},
		handlers: pipelineOf(counts, "results", "", CountByMinute(groupOf("in"))),
		expected: expectedCounts(func(e event) string { return e.key }),
	},
	"repartition": {
		topics:   []string{"in", "by-customer", "by-customer-dead", "results"},
		recordOf: func(e event) (string, string) { return "in", fmt.Sprintf(`{"customer":%q}`, customerOf(e)) },
		handlers: pipelineOf(counts, "results", "by-customer-dead", Repartition(groupOf("in")), CountByMinute(groupOf("by-customer"))),
		expected: expectedCounts(customerOf),
	},
	"flush":  {topics: []string{"in"}, start: startFlusher, expected: expectedCopies},
	"view":   {topics: []string{"in"}, start: startView, expected: expectedTable},
	"copier": {topics: []string{"payments", "receipts"}, start: startCopier, expected: expectedCopies},
	"receipts": {
		topics:   []string{"payments", "receipts", "payments-dead"},
		handlers: pipelineOf(pairs, "receipts", "payments-dead", kafka.WorkerConfig{Config: groupOf("payments"), Handle: issueReceipt, DeadLetterTopic: "payments-dead"}),
		expected: expectedReceipts,
	},
	"batches": {
		topics:   []string{"in", "results"},
		start:    pipelineOf(pairs, "results", "", inBatches(groupOf("in"), copyBatch)).startWorkers,
		expected: expectedCopies,
	},
	"ledger": {
		topics:   []string{"transfers", "balances", "transfers-dead"},
		handlers: pipelineOf(pairs, "balances", "transfers-dead", settings()),
		expected: expectedBalances,
	},
	"limits": {
		topics:   []string{"transfers", "limits", "balances", "transfers-dead"},
		recordOf: twoTopics("limits", "100", "transfers", "-60"),
		handlers: pipelineOf(pairs, "balances", "transfers-dead", withLimits(settings())),
		expected: expectedOverdrafts,
	},
}

func TestEveryProgramIsRightWithEveryTraffic(t *testing.T) {
	for name, p := range programs {
		for kind, events := range traffic() {
			t.Run(name+"/"+kind+"/kfake", func(t *testing.T) {
				if kind != "duplicates" {
					testutil.SkipIfShort(t)
				}
				synctest.Test(t, func(t *testing.T) { p.run(t, events, p.onKafka) })
			})
			if p.handlers == nil {
				continue
			}
			t.Run(name+"/"+kind+"/driver", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { p.run(t, events, p.handlers.onDrivers) })
			})
		}
	}
}

// A runner starts a program whose topics have a backlog. It returns functions that send a record, and read the output so far.
type runner func(t *testing.T, backlog []*kgo.Record) (send func(*kgo.Record), output func() []string)

func (p program) onKafka(t *testing.T, backlog []*kgo.Record) (func(*kgo.Record), func() []string) {
	opts := fakeKafka(t, p.topics...)
	producer, err := kgo.NewClient(opts...)
	must(t, err)
	t.Cleanup(producer.Close)
	send := func(r *kgo.Record) { must(t, producer.ProduceSync(t.Context(), r).FirstErr()) }
	for _, r := range backlog {
		send(r)
	}
	if p.handlers != nil {
		return send, p.handlers.startWorkers(t, opts)
	}
	return send, p.start(t, opts)
}

// run compares the output with p.expected, so all runners must have equal results.
func (p program) run(t *testing.T, events []event, startProgram runner) {
	start := time.Now()
	var backlog []*kgo.Record
	for _, e := range events {
		if e.sent < 0 {
			backlog = append(backlog, p.record(e, start))
		}
	}
	send, output := startProgram(t, backlog)
	for _, e := range events[len(backlog):] {
		time.Sleep(time.Until(start.Add(e.sent)))
		send(p.record(e, start))
	}

	want := p.expected(events, start)
	slices.Sort(want)
	time.Sleep(p.timeout + 10*time.Second)
	got := output()
	for len(got) < len(want) && time.Since(start) < time.Hour { // A window can end in the future.
		time.Sleep(time.Minute)
		got = output()
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the output is\n%v, want\n%v", got, want)
	}
}

func (p program) record(e event, start time.Time) *kgo.Record {
	topic, value := p.topics[0], "7"
	if p.recordOf != nil {
		topic, value = p.recordOf(e)
	}
	r := &kgo.Record{Topic: topic, Timestamp: start.Add(e.sent + e.skew)}
	if e.key != "" {
		r.Key = []byte(e.key)
	}
	if !e.tombstone {
		r.Value = []byte(value)
	}
	return r
}

func twoTopics(firstTopic, firstValue, secondTopic, secondValue string) func(event) (string, string) {
	return func(e event) (string, string) {
		if e.second {
			return secondTopic, secondValue
		}
		return firstTopic, firstValue
	}
}

func customerOf(e event) string { return fmt.Sprint("customer/", len(e.key)) }

// A pipeline is Workers of which each reads the output of the one before it.
type pipeline struct {
	words       func([]*kgo.Record) []string
	out         string
	deadLetters string // It can be "".
	configs     []kafka.WorkerConfig
}

func pipelineOf(words func([]*kgo.Record) []string, out, deadLetters string, configs ...kafka.WorkerConfig) *pipeline {
	return &pipeline{words, out, deadLetters, configs}
}

func (p *pipeline) startWorkers(t *testing.T, opts []kgo.Opt) func() []string {
	for _, cfg := range p.configs {
		startWorker(t, loggingTo(t, cfg), opts)
	}
	return func() []string {
		output := p.words(committed(t, opts, p.out))
		if p.deadLetters == "" {
			return output
		}
		return append(output, deadWords(committed(t, opts, p.deadLetters))...)
	}
}

// onDrivers is a runner.
func (p *pipeline) onDrivers(t *testing.T, backlog []*kgo.Record) (func(*kgo.Record), func() []string) {
	var drivers []*workertest.Driver
	for _, cfg := range p.configs {
		drivers = append(drivers, workertest.New(t, loggingTo(t, cfg)))
	}
	send := func(records ...*kgo.Record) {
		drivers[0].Send(records...)
		for i := 1; i < len(drivers); i++ {
			drivers[i].Send(drivers[i-1].Output(p.configs[i].Topics[0])...)
		}
	}
	send(backlog...)
	var words []string
	output := func() []string {
		words = append(words, p.words(drivers[len(drivers)-1].Output(p.out))...)
		for _, driver := range drivers {
			words = append(words, deadWords(driver.DeadLetters())...)
		}
		return words
	}
	return func(r *kgo.Record) { send(r) }, output
}

func loggingTo(t *testing.T, cfg kafka.WorkerConfig) kafka.WorkerConfig {
	cfg.Hooks = ownership.Hooks{ownership.NewLogHook(slog.New(slog.NewTextHandler(t.Output(), nil)))}
	return cfg
}

func deadWords(letters []*kgo.Record) []string { return slices.Repeat([]string{"dead"}, len(letters)) }

func pairs(records []*kgo.Record) (words []string) {
	for _, r := range records {
		value := string(r.Value)
		if r.Value == nil {
			value = "nil"
		}
		words = append(words, string(r.Key)+"="+value)
	}
	return words
}

// counts repeats the key and the minute of each window as often as its count says.
func counts(records []*kgo.Record) (words []string) {
	for _, r := range records {
		count, _ := strconv.Atoi(string(r.Value))
		window := fmt.Sprint(string(r.Key), "@", r.Timestamp.Unix()/60)
		words = append(words, slices.Repeat([]string{window}, count)...)
	}
	return words
}

func copyBatch(batch []*kgo.Record) (output []*kgo.Record) {
	for _, r := range batch {
		output = append(output, &kgo.Record{Topic: "results", Key: r.Key, Value: r.Value})
	}
	return output
}

func startCopier(t *testing.T, opts []kgo.Opt) func() []string {
	worker, err := copyPayments(t.Context(), "test", opts...)
	must(t, err)
	t.Cleanup(func() { must(t, worker.Close(context.Background())) })
	return func() []string { return pairs(committed(t, opts, "receipts")) }
}

func startFlusher(t *testing.T, opts []kgo.Opt) func() []string {
	var mu sync.Mutex
	var rows []string
	flusher := &Flusher{Size: 5000, Wait: time.Second, Insert: func(_ context.Context, records []*kgo.Record) error {
		mu.Lock()
		defer mu.Unlock()
		rows = append(rows, pairs(records)...)
		return nil
	}}
	startWorker(t, kafka.WorkerConfig{Config: groupOf("in"), Work: flusher.Work, MaxBatch: flusher.Size}, opts)
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(rows)
	}
}

func startView(t *testing.T, opts []kgo.Opt) func() []string {
	var view sync.Map
	var follower sync.WaitGroup
	follower.Go(func() { _ = Follow(t.Context(), "in", &view, func() {}, opts...) }) // After an error, keys are missing.
	t.Cleanup(follower.Wait)
	return func() (words []string) {
		for key, value := range view.Range {
			words = append(words, fmt.Sprint(key, "=", value))
		}
		return words
	}
}
