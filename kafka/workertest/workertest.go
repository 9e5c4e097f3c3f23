// Package workertest runs the Handle and OnTimer of a [kafka.WorkerConfig] in a unit test, without brokers and in virtual time.
//
//	synctest.Test(t, func(t *testing.T) {
//		var cfg kafka.WorkerConfig // Your service's.
//		driver := workertest.New(t, cfg)
//		driver.Send(&kgo.Record{Topic: "orders", Key: []byte("17"), Value: []byte("a book")})
//		driver.Advance(time.Hour)
//		if results := driver.Output("results"); len(results) != 1 {
//			t.Errorf("the results are %v", results)
//		}
//	})
//
// A [Driver] runs the engine of a [kafka.Worker], so retries, dead letters, state, timers and joins follow the same rules. It differs
// from Kafka in these ways:
//
//   - Each topic has one partition, so a test cannot show that related keys reach the same one.
//   - Every output topic exists, and accepts any timestamp. Output to one of the Worker's own Topics is not consumed.
//   - There are no kgo options, so no partitioner or kgo hook runs, and each output must name its topic.
//   - The partition never moves. OnFailure and Timing are not used, and Hooks learn only of dead letters and of a late use of a State.
package workertest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
)

// Driver is a Worker in a test. Call its methods from the test's goroutine.
//
// Each method waits until the Worker is idle, so the clock advances while a call sleeps or is retried. The test ends with the cause
// if a record or a timer blocks its partition. An outage, such as [kafka.ErrRetry], is retried. It ends the test if the Worker is
// still not idle after 24 hours of virtual time, and so does a call that hangs.
type Driver struct {
	t               testing.TB
	engine          *worker.Offline
	deadLetterTopic string
	failed          bool
}

// New validates cfg as [kafka.NewWorker] does, and starts a Worker that runs until the test ends. cfg must have Handle.
// Call New inside [synctest.Test], with the t that its function gets.
func New(t testing.TB, cfg kafka.WorkerConfig) *Driver {
	t.Helper()
	if !isInBubble() {
		t.Fatal("workertest.New was called outside a synctest bubble, so it cannot advance the clock; wrap the test in synctest.Test(t, func(t *testing.T) { ... })")
	}
	if isOuterTest(t) {
		t.Fatal("workertest.New has got a t from outside the synctest bubble; pass the t of the function that synctest.Test calls")
	}
	engine, err := access.Of(new(kafka.Worker)).StartOffline(cfg)
	if err != nil {
		t.Fatalf("workertest.New: %v", err)
	}
	d := &Driver{t: t, engine: engine, deadLetterTopic: cfg.DeadLetterTopic}
	t.Cleanup(d.close)
	return d
}

func isInBubble() (inside bool) {
	defer func() { inside = recover() == nil }()
	synctest.Wait() // It panics outside a bubble.
	return
}

// isOuterTest reports whether t would run its cleanups outside the bubble, which ends the process.
func isOuterTest(t testing.TB) (outer bool) {
	test, isTest := t.(interface{ Deadline() (time.Time, bool) })
	if !isTest {
		return false
	}
	defer func() { outer = recover() == nil }()
	test.Deadline() // It panics for the t of a bubble.
	return
}

// Send appends copies of records to their topics, and returns when they are committed. A zero Timestamp becomes the current time.
// Handle's context has the values of a record's Context.
//
// The records of one call arrive together, like a backlog. So a join merges them by timestamp. To fix their order, send them one by one.
func (d *Driver) Send(records ...*kgo.Record) {
	d.t.Helper()
	d.check("Send", d.engine.Send(records))
}

// Advance lets virtual time pass, and timers fire meanwhile. It moves the clock of the whole bubble, as time.Sleep does.
//
// As on Kafka, a timer fires one to two seconds after its time. One that was already overdue at the last record waits for up to a minute.
func (d *Driver) Advance(duration time.Duration) {
	d.t.Helper()
	if duration < 0 {
		d.check("Advance", ownership.Invalid("duration", duration, "must not be negative", "give a record an earlier Timestamp instead"))
	}
	time.Sleep(duration)
	d.check("Advance", d.engine.Wait())
}

// Output returns the records that were committed to a topic since the last call for that topic, in their order.
func (d *Driver) Output(topic string) []*kgo.Record {
	d.t.Helper()
	records, err := d.engine.TakeOutput(topic)
	d.check("Output", err)
	return records
}

// DeadLetters is Output for WorkerConfig.DeadLetterTopic. The header tenure-error of each record has its cause.
func (d *Driver) DeadLetters() []*kgo.Record {
	d.t.Helper()
	return d.Output(d.deadLetterTopic)
}

// State returns a copy of the committed keys and values. It needs WorkerConfig.StateTopic.
func (d *Driver) State() map[string]string {
	d.t.Helper()
	values, err := d.engine.State()
	d.check("State", err)
	return values
}

// Timers returns the time of each key's timer that has not fired. It needs WorkerConfig.StateTopic.
func (d *Driver) Timers() map[string]time.Time {
	d.t.Helper()
	times, err := d.engine.Timers()
	d.check("Timers", err)
	return times
}

// close also reports a failure that has followed the test's last call.
func (d *Driver) close() {
	defer d.engine.Close()
	if !d.failed {
		d.check("at the end of the test", d.engine.Wait())
	}
}

// check ends the test after an error. It adds the record's key, which the Worker's errors omit because they are logged.
func (d *Driver) check(method string, err error) {
	d.t.Helper()
	if err == nil {
		return
	}
	d.failed = true
	if failed, ok := errors.AsType[*kafka.RecordError](err); ok {
		d.t.Fatalf("workertest: %s: key %.60q: %v", method, failed.Record.Key, err)
	}
	d.t.Fatalf("workertest: %s: %v", method, err)
}
