//go:build linux

package locks_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const writerVariable = "TENURE_TEST_LOCKS_WRITER"

type writerSpec struct {
	Brokers []string
	Group   string
	Topic   string
	// FreezeAt is the request at which the writer stops itself. The request reaches the broker after the thaw.
	FreezeAt string
}

// writerReport is the outcome of the write that the writer was frozen in.
type writerReport struct {
	Token   ownership.Token
	Verdict fence.Verdict
}

// runWriter writes "before" under a lock, and freezes while it takes over again and writes "late". It ends with its input.
func runWriter(text string) {
	ctx := context.Background()
	var spec writerSpec
	exitOn(json.Unmarshal([]byte(text), &spec))
	proxy, err := newProxy(spec.Brokers)
	exitOn(err)
	cfg := kafka.Config{Group: spec.Group, Owner: "former", Timing: ownership.Timing{TTL: shortTTL}}
	own, err := kafka.New(ctx, cfg, kgo.SeedBrokers(spec.Brokers...), kgo.Dialer(proxy.DialContext))
	exitOn(err)
	// The transaction must outlive the freeze, so that only the takeover can end it.
	f, err := kafka.NewFence(ctx, own, kafka.FenceConfig{TransactionTimeout: 2 * patience})
	exitOn(err)
	held, err := own.Acquire(ctx, "lock")
	exitOn(err)
	w, err := f.TakeOver(ctx, held)
	exitOn(err)
	_, err = w.Write(ctx, &kgo.Record{Topic: spec.Topic, Value: []byte("before")})
	exitOn(err)

	freeze := faultproxy.Rule{Ops: spec.FreezeAt, If: freezeOnce()}
	if spec.FreezeAt == "Produce" {
		freeze.Table = spec.Topic
	}
	proxy.Add(freeze)
	report := writerReport{Token: held.Token(), Verdict: fence.NotApplied}
	writing, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if spec.FreezeAt == "InitProducerID" {
		w, err = f.TakeOver(writing, held)
	}
	if err == nil {
		report.Verdict, _ = w.Write(writing, &kgo.Record{Topic: spec.Topic, Value: []byte("late")})
	}
	child.NewTeller().Say(report)
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// freezeOnce returns a condition for a proxy's rule that stops this process at the first request.
func freezeOnce() func(faultproxy.Request) bool {
	frozen := false
	return func(faultproxy.Request) bool {
		if !frozen {
			frozen = true
			exitOn(syscall.Kill(os.Getpid(), syscall.SIGSTOP))
			time.Sleep(200 * time.Millisecond) // another thread may take the signal
		}
		return false
	}
}

// A holder is frozen past its session, with a request of a fenced write already past the client's checks. The request
// arrives after the successor's takeover, and the write has no effect.
func TestFenceRefusesFrozenHolder(t *testing.T) {
	for _, request := range []string{"EndTxn", "TxnOffsetCommit", "Produce", "InitProducerID"} {
		t.Run(request, func(t *testing.T) {
			if request != "EndTxn" {
				cluster.FullOnly(t)
			}
			testFrozenWriter(parallelGroup(t), request)
		})
	}
}

func testFrozenWriter(g *group, freezeAt string) {
	t := g.t
	topic := newName("output")
	g.createOutput(topic)
	reports := make(chan writerReport, 1)
	spec := writerSpec{Brokers: g.cluster.Addresses(), Group: g.cfg.Group, Topic: topic, FreezeAt: freezeAt}
	former := child.Start(t, "former holder", writerVariable, spec, func(line []byte) {
		var r writerReport
		if err := json.Unmarshal(line, &r); err != nil {
			t.Error(err)
		}
		reports <- r
	})
	former.Stopped()

	successor := g.start("successor")
	f, err := kafka.NewFence(bounded(t), successor.Ownership, kafka.FenceConfig{})
	testutil.Must(t, err)
	defer f.Close()
	held := successor.acquire("lock")
	w, err := f.TakeOver(bounded(t), held)
	testutil.Must(t, err)
	_, err = w.Write(bounded(t), &kgo.Record{Topic: topic, Value: []byte("first")})
	testutil.Must(t, err)

	former.Thaw()
	select {
	case r := <-reports:
		if r.Verdict == fence.Accepted || r.Token >= held.Token() {
			t.Errorf("the former holder's write with token %d is %v; the successor has token %d", r.Token, r.Verdict, held.Token())
		}
	case <-time.After(patience):
		t.Fatal("the former holder's write does not return")
	}
	// A late takeover fences the successor's producer, which then takes over again.
	testutil.Await(t, patience, func() error {
		_, err := w.Write(bounded(t), &kgo.Record{Topic: topic, Value: []byte("second")})
		if errors.Is(err, kafka.ErrFenced) {
			testutil.Await(t, patience, func() (err error) {
				w, err = f.TakeOver(bounded(t), held)
				return err
			})
		}
		return err
	})

	var got []string
	for _, r := range g.read(topic) {
		got = append(got, string(r.Value))
	}
	if want := []string{"before", "first", "second"}; !slices.Equal(got, want) {
		t.Errorf("the output has %q, want %q", got, want)
	}
}

// More transactions than the brokers can serve within a request's timeout must not keep each other from finishing.
func TestFenceWithManyNamesAtOnce(t *testing.T) {
	cluster.FullOnly(t)
	g := newGroup(t, threeBrokers.ForTest(t), func(c *kafka.Config) { c.Timing = ownership.Timing{} })
	topic := newName("output")
	g.createOutput(topic)
	p := g.start("writer")
	f, err := kafka.NewFence(bounded(t), p.Ownership, kafka.FenceConfig{})
	testutil.Must(t, err)
	defer f.Close()
	var tenures []*ownership.Tenure
	for i := range 1000 {
		tenures = append(tenures, p.acquire(fmt.Sprint("name-", i)))
	}
	// The group's coordinator serves the offset commits one at a time, which takes over a minute on a busy machine.
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	var writes sync.WaitGroup
	var failures atomic.Int64
	for _, held := range tenures {
		writes.Go(func() {
			w, err := f.TakeOver(ctx, held)
			if err == nil {
				_, err = w.Write(ctx, &kgo.Record{Topic: topic})
			}
			if err != nil && failures.Add(1) == 1 {
				t.Errorf("the first failure: %v", err)
			}
			_ = held.Release(ctx)
		})
	}
	writes.Wait()
	if n := failures.Load(); n > 0 {
		t.Errorf("%d of %d writes failed", n, len(tenures))
	}
}
