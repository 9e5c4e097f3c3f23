package worker_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// withState runs a test with the inputs "work" and "xtra". Its workers create the changelog "state".
func withState(t *testing.T, partitions int, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, newWorld(t, partitions, kfake.SeedTopics(1, "out", "dead"), kfake.SeedTopics(int32(partitions), "xtra")))
	})
}

func stateful(c *kafka.WorkerConfig) { c.StateTopic = "state" }

func joined(c *kafka.WorkerConfig) {
	c.Topics = []string{"xtra", "work"}
	c.CoPartitioned = true
}

// concatenate appends a record's value to the state of its key, so the output shows each record that has changed the state. The value
// "-" deletes the key.
func concatenate(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	value := append(kafka.StateOf(ctx).Get(r.Key), r.Value...)
	if string(r.Value) == "-" {
		value = nil
	}
	kafka.StateOf(ctx).Put(r.Key, value)
	return kafkatest.Text(string(r.Key) + "=" + string(value)), nil
}

// inWork replaces Handle by a Work that calls it.
func inWork(c *kafka.WorkerConfig) {
	handle := c.Handle
	c.Handle = nil
	c.DeadLetterTopic = ""
	c.Work = func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			var output []*kgo.Record
			for _, r := range batch {
				records, failure := handle(ctx, r)
				output = append(output, records...)
				err = errors.Join(err, failure)
			}
			if err == nil {
				_, err = p.CommitWith(ctx, batch[len(batch)-1], output...)
			}
			if err != nil {
				return err
			}
		}
	}
}

// inEachForm runs a test with a sequential Handle, a concurrent one, and Work.
func inEachForm(t *testing.T, test func(t *testing.T, w *world, form func(*kafka.WorkerConfig))) {
	for name, form := range map[string]func(*kafka.WorkerConfig){"Handle": stateful, "concurrent": concurrently, "Work": inWork} {
		t.Run(name, func(t *testing.T) { withState(t, 1, func(t *testing.T, w *world) { test(t, w, form) }) })
	}
}

// wantOutput waits for as many outputs as there are words, and compares them.
func (w *world) wantOutput(words string) {
	w.T.Helper()
	want := strings.Fields(words)
	var got []string
	for range 100 {
		got = nil
		for _, r := range w.CommittedRecords("out") {
			got = append(got, string(r.Value))
		}
		if len(got) >= len(want) {
			break
		}
	}
	if !slices.Equal(got, want) {
		w.T.Fatalf("the output is %.500s, want %.500s", got, want)
	}
}

func (w *world) wantChangelog(want map[string]string) {
	w.T.Helper()
	got := map[string]string{}
	for _, r := range w.CommittedRecords("state") {
		got[string(r.Key)] = string(r.Value)
		if r.Value == nil {
			delete(got, string(r.Key))
		}
	}
	if !maps.Equal(got, want) {
		w.T.Errorf("the changelog has %.100v, want %v", got, want)
	}
}

func (h *testWorker) stop() { testutil.Must(h.w.T, h.Close(h.w.Ctx())) }

func (h *testWorker) awaitReport(text string) {
	h.w.T.Helper()
	h.w.Until("the worker reports: "+text, func() bool { return h.node.Heard(text) > 0 })
}

// buildState leaves a=12 and b=1 in partition 0, and the output builtOutput.
func (w *world) buildState(change ...func(*kafka.WorkerConfig)) {
	w.T.Helper()
	w.Send("work", 0, "a=1 b=1 a=2")
	first := w.startHandler("first", concatenate, append(change, stateful)...)
	w.wantOutput(builtOutput)
	first.stop()
}

const builtOutput = "a=1 b=1 a=12 "

func (o operator) of(partition string) operator {
	o.partition = partition
	return o
}

func (o operator) awaitChange(kind string) *sinkctl.Status {
	o.w.T.Helper()
	return o.await("the partition is blocked", func(s *sinkctl.Status) bool { return s.Change != nil && s.Change.Kind == kind })
}

// stateEvents is a hook.
type stateEvents struct {
	mu       sync.Mutex
	restores []ownership.RestoreEvent
	bytes    int64
}

func (h *stateEvents) install(c *kafka.WorkerConfig) { c.Hooks = append(c.Hooks, h) }

func (h *stateEvents) OnRestore(e ownership.RestoreEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restores = append(h.restores, e)
}

func (h *stateEvents) OnStateSize(e ownership.StateSizeEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bytes = e.Bytes
}

func (h *stateEvents) seen() ([]ownership.RestoreEvent, int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.restores), h.bytes
}
