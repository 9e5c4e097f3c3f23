package kafka

import (
	"context"
	"errors"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

func (w *world) observe(opts ...kgo.Opt) *Observer {
	w.T.Helper()
	o, err := NewObserver(w.Ctx(), Config{Group: w.cfg.Group}, append(w.Opts(w.Dial), opts...)...)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = o.Close(context.Background()) })
	return o
}

func collect[T any](t *testing.T, seq iter.Seq2[T, error]) (list []T) {
	t.Helper()
	for v, err := range seq {
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, v)
	}
	return list
}

func TestObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSlotsWorld(t, 1)
		var count requestCount
		o := w.observe(kgo.WithHooks(&count))
		next, stop := iter.Pull2(o.Watch(w.Ctx(), "job/1"))
		defer stop()
		want := func(token ownership.Token) {
			t.Helper()
			if h, err, _ := next(); err != nil || h.Token != token {
				t.Fatalf("Watch: %+v, %v, want token %d", h, err, token)
			}
			if h, err := o.Holder(w.Ctx(), "job/1"); err != nil || h.Token != token {
				t.Errorf("Holder: %+v, %v, want token %d", h, err, token)
			}
		}
		want(0)
		a := w.start("a")
		w.Until("a has joined", a.proven)
		if m := collect(t, o.Members(w.Ctx())); len(m) != 1 || m[0].Owner != a.Owner() || m[0].Session != access.Of(a).MemberID() {
			t.Errorf("members: %+v", m)
		}
		a.acquire("other")
		want(a.acquire("job/1").Token())
		if all, jobs := collect(t, o.List(w.Ctx(), "")), collect(t, o.List(w.Ctx(), "job/")); len(all) != 2 || len(jobs) != 1 {
			t.Errorf("listed %v and %v", all, jobs)
		}
		if events, err := o.History(w.Ctx(), "job/1"); err != nil || len(events) != 2 {
			t.Errorf("history: %v, %v", events, err)
		}
		a.Link.Cut() // No member is left to record the end of its tenures.
		want(0)
		if all := collect(t, w.observe().List(w.Ctx(), "")); len(all) > 0 {
			t.Errorf("listed a dead owner: %v", all)
		}
		_ = o.Close(w.Ctx())
		if _, err, _ := next(); !errors.Is(err, ownership.ErrClosed) {
			t.Errorf("Watch after Close: %v", err)
		}
		reads := []string{"ApiVersions", "Metadata", "FindCoordinator", "DescribeGroups", "ConsumerGroupDescribe", "ListOffsets", "Fetch"}
		for request := range count.take() {
			if !slices.Contains(reads, request) {
				t.Errorf("the observer sent %s", request)
			}
		}
	})
}

func TestObserverFollowsARecreatedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		_ = a.acquire("work/0").Release(w.Ctx())
		o := w.observe()
		if _, err := w.Admin().DeleteTopic(w.Ctx(), "g-claims"); err != nil {
			t.Fatal(err)
		}
		_, err := NewObserver(w.Ctx(), w.cfg, a.opts...)
		kafkatest.WantFaults(t, err, "topic g-claims is missing")
		if err := CreateClaimsTopic(w.Ctx(), w.cfg, a.opts...); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		x := a.acquire("work/0")
		if h, err := o.Holder(w.Ctx(), "work/0"); err != nil || h.Token != x.Token() {
			t.Errorf("got %+v, %v, want token %d", h, err, x.Token())
		}
	})
}
