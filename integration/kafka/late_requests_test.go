//go:build linux

package kafka_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/fence"
)

// These tests deliver a request after its transaction has ended, and before the next one reaches the same partition.

// Kafka 2.8 does not verify that a write belongs to an open transaction.
func TestLateRequestsOnOldestKafka(t *testing.T) {
	testutil.FullOnly(t)
	testLateRequests(t, newBedOn(t, cluster.Kafka{Version: "2.8.2", Brokers: 1}.ForTest(t), 1))
}

func TestLateRequestsWithoutVerification(t *testing.T) {
	testutil.FullOnly(t)
	brokers := cluster.Kafka{Version: "3.9.1", Brokers: 1, Settings: "transaction.partition.verification.enable=false"}
	testLateRequests(t, newBedOn(t, brokers.ForTest(t), 1))
}

func TestLateRequests(t *testing.T) {
	testutil.FullOnly(t)
	for _, protocol := range protocols {
		t.Run(protocol.name, func(t *testing.T) { testLateRequests(t, needsProxies(t), protocol.opts...) })
	}
}

func testLateRequests(t *testing.T, b *bed, opts ...kgo.Opt) {
	cases := map[string]func(*testing.T, *writing){
		"cancelled": testLateAfterCancel,
		"released":  testLateAfterRelease,
		"committed": testLateAfterCommit,
		"offsets":   testLateOffsets,
		"unstable":  testLateEndIsUnstable,
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out := unique("out")
			b.createTopic(t, out, 2, 1, nil)
			group := newBehind(t, *b)
			group.cfg.Timing.RequestTimeout = 4 * time.Second // Only the held requests time out.
			x := newWriting(t, group, out, 0, opts...)
			test(t, x)
			visible := x.decided(t, out, 0)
			for value, verdict := range x.verdicts {
				if want := map[fence.Verdict]int{fence.Accepted: 1}[verdict]; visible[value] != want {
					t.Errorf("%s was %v, and the output has it %d times", value, verdict, visible[value])
				}
			}
		})
	}
}

// The Writer must stay usable after the abort.
func testLateAfterCancel(t *testing.T, x *writing) {
	w := x.takeOver(t)
	leave := make(chan struct{})
	late := x.abortWrite(t, w, leave, func() { close(leave) })
	_, err := w.Write(minute(t), &kgo.Record{Topic: x.out, Partition: 1}) // It waits for the abort's markers.
	testutil.Must(t, err)
	letGo(t, late)
	x.mustWrite(t, w)
}

func testLateAfterRelease(t *testing.T, x *writing) {
	late := x.abortWrite(t, x.takeOver(t), nil, func() { _ = x.tenure.Release(t.Context()) })
	successor := x.takeOver(t)
	letGo(t, late)
	x.mustWrite(t, successor)
}

func testLateAfterCommit(t *testing.T, x *writing) {
	late := x.net.Add(faultproxy.Rule{Ops: "Produce", Table: x.out, Fate: faultproxy.Late, Reply: faultproxy.Drop})
	x.mustWrite(t, x.takeOver(t))
	w := x.takeOver(t) // It waits for the commit's markers.
	letGo(t, late)
	x.mustWrite(t, w)
}

// Offsets have no sequence number, so the brokers cannot recognize the duplicate of a retried request.
func testLateOffsets(t *testing.T, x *writing) {
	w := x.takeOver(t)
	late := x.net.Add(faultproxy.Rule{Ops: "TxnOffsetCommit", Fate: faultproxy.Late, Reply: faultproxy.Drop})
	x.mustWrite(t, w)
	x.takeOver(t) // It waits for the commit's markers.
	letGo(t, late)
	if response := late.Firings()[0].Seen().Response; response == nil || response.Applied {
		t.Errorf("the response to the late offsets is %+v, want a refusal", response)
	}
}

// A Worker defers a takeover only if the offset of the claims log is stable. The renewals commit that offset too, and must not hide
// a write that can still commit.
func testLateEndIsUnstable(t *testing.T, x *writing) {
	w := x.takeOver(t)
	late := x.net.Add(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1})
	var writer sync.WaitGroup
	defer writer.Wait()
	defer late.Remove()
	writer.Go(func() { _, _, _ = x.write(t, w, nil) })
	_, err := late.Next(minute(t))
	testutil.Must(t, err)
	renewals := x.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Times: -1})
	testutil.Until(t, time.Minute, "the session is renewed", func() bool { return len(renewals.Firings()) > 1 })
	offsets, err := x.admin.FetchOffsets(kadm.RequireStable(minute(t)), x.cfg.Group)
	if err := errors.Join(err, offsets.Error()); !errors.Is(err, kerr.UnstableOffsetCommit) {
		t.Errorf("got %v and %v, want an unstable offset", offsets, err)
	}
}

// abortWrite holds the Produce requests of a write, and calls interrupt to end that write.
func (x *writing) abortWrite(t *testing.T, w *kafka.Writer, leave <-chan struct{}, interrupt func()) *faultproxy.Fault {
	late := x.net.Add(faultproxy.Rule{Ops: "Produce", Table: x.out, Fate: faultproxy.Late, Reply: faultproxy.Drop, Times: -1})
	defer late.Remove()
	interrupted := make(chan struct{})
	go func() {
		defer close(interrupted)
		_, _ = late.Next(minute(t)) // letGo fails if no request was held.
		interrupt()
	}()
	_, verdict, err := x.write(t, w, leave)
	<-interrupted
	if verdict == fence.Accepted {
		t.Fatalf("the write was %v (%v), although no broker has its record", verdict, err)
	}
	return late
}

func (x *writing) mustWrite(t *testing.T, w *kafka.Writer) {
	t.Helper()
	_, _, err := x.write(t, w, nil)
	testutil.Must(t, err)
}
