package kafka

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

func TestOneOwnerOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		n := w.start("a")
		x := n.acquire("work/2")
		if x.State() != ownership.Held {
			t.Fatal(x.State())
		}
		h, err := n.Holder(w.Ctx(), "work/2")
		if err != nil || h.Token != x.Token() || h.Owner != n.Owner() {
			t.Fatalf("%+v, %v", h, err)
		}
		if err := x.Release(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		if err := n.Close(w.Ctx()); err != nil {
			t.Fatal(err)
		}
	})
}

// All faults together, before the group is joined.
func TestNewNamesAllFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		cfg := w.cfg
		cfg.Owner, cfg.Timing.TTL = "", -1
		_, err := New(w.Ctx(), cfg, append(w.Opts(w.Net.DialContext), kgo.InstanceID("x"))...)
		kafkatest.WantFaults(t, err, "Owner is", "Timing.TTL is -1ns", "option kgo.InstanceID is set")
		cfg = w.cfg
		cfg.Topics, cfg.ClaimsTopic = []string{"work", "wrok"}, "claims"
		_, err = New(w.Ctx(), cfg, w.Opts(w.Net.DialContext)...)
		kafkatest.WantFaults(t, err, "topic claims is missing", "topic wrok is missing")
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
		defer cancel()
		if _, err = New(ctx, w.cfg, kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(w.Net.DialContext)); err == nil || errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("unreachable brokers: %v", err)
		}
		var none *Ownership
		for _, err := range []error{
			func() error { _, err := none.Acquire(w.Ctx(), "work/0"); return err }(),
			func() error { _, err := none.TryAcquire(w.Ctx(), "work/0"); return err }(),
			func() error { _, err := none.Holder(w.Ctx(), "work/0"); return err }(),
			func() error { _, err := none.History(w.Ctx(), "work/0"); return err }(),
		} {
			if !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%v", err)
			}
		}
		if err := none.Close(w.Ctx()); err != nil {
			t.Error(err)
		}
		a := w.start("a")
		for _, name := range []string{"work", "other/0", "work/-1", "work/01", "work/x", "/0", "work/99999999999"} {
			if _, err := a.TryAcquire(w.Ctx(), name); !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// The network goes, and the application's dialer never gives up: New and Close end with their
// contexts all the same.
func TestContextsWithoutNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		within := func(what string, call func(context.Context) error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- call(ctx) }()
			select {
			case err := <-done:
				if err == nil {
					t.Errorf("%s succeeded", what)
				}
			case <-time.After(time.Minute):
				t.Errorf("%s has not returned, though its context ended", what)
			}
		}
		var l kafkatest.Link
		w.Cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.Cut()
			return nil, nil, false
		})
		within("New", func(ctx context.Context) error {
			_, err := New(ctx, w.cfg, w.Opts(l.Dialer(w.Net.DialContext))...)
			return err
		})
		l.Heal()
		a := w.start("a")
		x := a.acquire("work/0")
		a.Link.Cut()
		<-x.Context().Done()
		_ = x.Release(ctxutil.Cancelled)
		time.Sleep(time.Minute)
		within("Close", a.Close)
		a.Link.Heal()
	})
}
