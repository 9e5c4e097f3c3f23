//go:build linux

package kafka_test

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func takeOver(t *testing.T, own *kafka.Ownership, resource string) (*ownership.Tenure, *kafka.Writer) {
	t.Helper()
	tenure, err := own.Acquire(minute(t), resource)
	testutil.Must(t, err)
	f, err := kafka.NewFence(minute(t), own, kafka.FenceConfig{})
	testutil.Must(t, err)
	t.Cleanup(f.Close)
	t.Cleanup(func() { _ = tenure.Release(context.Background()) })
	w, err := f.TakeOver(minute(t), tenure)
	testutil.Must(t, err)
	return tenure, w
}

func (b *bed) write(t *testing.T, w *kafka.Writer, value string) {
	t.Helper()
	if v, err := w.Write(minute(t), &kgo.Record{Topic: b.topic(), Value: []byte(value)}); v != fence.Accepted {
		t.Errorf("writing %s: %v, %v", value, v, err)
	}
}

// withSlots returns a change of Config that replaces the bed's topic by n slots, with default timing.
func (b *bed) withSlots(t *testing.T, n int) func(*kafka.Config) {
	change := func(c *kafka.Config) { c.Topics, c.Slots, c.Timing = nil, n, ownership.Timing{} }
	cfg := b.cfg
	change(&cfg)
	testutil.Must(t, kafka.CreateSlotsTopic(minute(t), cfg, b.opts...))
	b.known(t, cfg.Group+"-slots")
	return change
}

func TestNamesShareASlot(t *testing.T) {
	b := newBed(t, 1)
	p := b.process(t, "a", newJudge(t), b.withSlots(t, 1))
	_, steady := takeOver(t, p.Ownership, "steady")
	var writing sync.WaitGroup
	writing.Go(func() {
		for range 20 {
			b.write(t, steady, "steady")
		}
	})
	for range 5 {
		tenure, w := takeOver(t, p.Ownership, "changing")
		b.write(t, w, "changing")
		testutil.Must(t, tenure.Release(minute(t)))
	}
	writing.Wait()
	takeOver(t, p.Ownership, "changing") // It waits until the last commit is visible.
	if got := b.visible(t, b.topic(), 0); got["steady"] != 20 || got["changing"] != 5 {
		t.Errorf("committed %v", got)
	}
}

func TestWriteDuringRevoke(t *testing.T) {
	b, j := newBed(t, 1), newJudge(t)
	slots := b.withSlots(t, 2)
	p := b.process(t, "a", j, slots)
	x, revoked := takeOver(t, p.Ownership, b.cfg.Group+"-slots/0")
	y, other := takeOver(t, p.Ownership, b.cfg.Group+"-slots/1")
	b.process(t, "b", j, slots)
	testutil.Until(t, time.Minute, "a slot is revoked", func() bool { return x.Err() != nil || y.Err() != nil })
	if x.Err() == nil {
		revoked = other
	}
	b.write(t, revoked, "draining")
}

func TestRefusedConnectionsKeepTheTenure(t *testing.T) {
	b := newBed(t, 1)
	var network testutil.Dialer
	p := b.process(t, "a", newJudge(t), b.withSlots(t, 1), kgo.Dialer(network.DialContext))
	tenure, w := takeOver(t, p.Ownership, "leader")
	heal := network.Cut(&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)})
	time.AfterFunc(4*time.Second, heal)
	b.write(t, w, "during the outage")
	deadline := tenure.Deadline()
	testutil.Until(t, time.Minute, "the next renewal", func() bool { return tenure.Err() != nil || tenure.Deadline().Sub(deadline) > time.Second })
	testutil.Must(t, tenure.Err())
}
