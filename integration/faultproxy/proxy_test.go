package faultproxy_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Every fate with every reply: what the client is told, what the table says, and
// what the proxy says that it saw.
func TestFates(t *testing.T) {
	b := newBed(t, cqlfake.Options{Nodes: 1})
	type want struct {
		client string // of the call: ok, error, nothing (until its time ended)
		stored bool   // in the end
		sent   bool
		told   bool // Seen.Delivered
	}
	const late = true
	for _, c := range []struct {
		fate  faultproxy.Fate
		reply faultproxy.Reply
		want  want
		held  bool // nothing is stored, or told, before Release
	}{
		{faultproxy.Forward, faultproxy.Deliver, want{"ok", true, true, true}, false},
		{faultproxy.Forward, faultproxy.Drop, want{"nothing", true, true, false}, false},
		{faultproxy.Forward, faultproxy.Hold, want{"nothing", true, true, true}, late},
		{faultproxy.Forward, faultproxy.Cut, want{"error", true, true, false}, false},
		{faultproxy.Forward, faultproxy.Tear, want{"error", true, true, false}, false},
		{faultproxy.Forward, faultproxy.Fail, want{"error", true, true, true}, false},
		{faultproxy.Withhold, faultproxy.Deliver, want{"nothing", false, false, false}, false},
		{faultproxy.Withhold, faultproxy.Drop, want{"nothing", false, false, false}, false},
		{faultproxy.Withhold, faultproxy.Cut, want{"error", false, false, false}, false},
		{faultproxy.Withhold, faultproxy.Tear, want{"error", false, false, false}, false},
		{faultproxy.Withhold, faultproxy.Fail, want{"error", false, false, true}, false},
		{faultproxy.Late, faultproxy.Deliver, want{"nothing", true, true, true}, late},
		{faultproxy.Late, faultproxy.Drop, want{"nothing", true, true, false}, late},
		{faultproxy.Late, faultproxy.Cut, want{"error", true, true, false}, late},
		{faultproxy.Late, faultproxy.Fail, want{"error", true, true, true}, late},
		{faultproxy.Torn, faultproxy.Drop, want{"error", false, false, false}, false},
	} {
		p := int(c.fate)*100 + int(c.reply)
		t.Run(fmt.Sprintf("%d %d", c.fate, c.reply), func(t *testing.T) {
			testutil.Until(t, 20*time.Second, "connected", func() bool { // again, after a connection was cut
				_, err := b.insert(wait(t), 1000+p, "warm")
				return err == nil
			})
			fault := b.net.Add(faultproxy.Rule{Table: "k.t", Conditional: true, Fate: c.fate, Reply: c.reply})
			defer fault.Remove()
			applied, err := b.insert(wait(t), p, "v")
			got := "ok"
			switch {
			case errors.Is(err, gocql.ErrTimeoutNoResponse):
				got = "nothing"
			case err != nil:
				got = "error"
			case !applied:
				got = "not applied"
			}
			if got != c.want.client {
				t.Errorf("the client got %s (%v), want %s", got, err, c.want.client)
			}
			f, err := fault.Next(wait(t))
			if err != nil {
				t.Fatal(err)
			}
			<-f.Known()
			if c.held {
				if f.Seen().Delivered && c.reply != faultproxy.Fail || c.fate == faultproxy.Late && b.stored(t, p) != "" {
					t.Error("it was not held")
				}
				f.Release()
			}
			seen, err := f.Wait(wait(t))
			if err != nil {
				t.Fatal(err)
			}
			if seen.Err != nil || seen.Sent != c.want.sent || seen.Delivered != c.want.told {
				t.Errorf("seen %+v, want %+v", seen, c.want)
			}
			if confirmed := seen.Response != nil && seen.Response.Applied; confirmed != c.want.stored {
				t.Errorf("the server's answer is %+v; want applied %v", seen.Response, c.want.stored)
			}
			if stored := b.stored(t, p) == "v"; stored != c.want.stored {
				t.Errorf("stored %v, want %v", stored, c.want.stored)
			}
			if f.Request.Op != "EXECUTE" || len(f.Request.Statements) != 1 || f.Request.Statements[0].Table != "k.t" {
				t.Errorf("the request is %+v", f.Request)
			}
			if n := len(fault.Firings()); n != 1 {
				t.Errorf("%d firings", n)
			}
		})
	}
}

// The errors in the server's name are what gocql makes of real ones.
func TestFailures(t *testing.T) {
	b := newBed(t, cqlfake.Options{})
	for f, check := range map[faultproxy.Failure]func(error) bool{
		faultproxy.Timeout: func(err error) bool {
			var e *gocql.RequestErrWriteTimeout
			return errors.As(err, &e) && e.WriteType == "CAS" && e.Consistency == gocql.Consistency(gocql.Serial)
		},
		faultproxy.WriteTimeout: func(err error) bool {
			var e *gocql.RequestErrWriteTimeout
			return errors.As(err, &e) && e.WriteType == "SIMPLE"
		},
		faultproxy.Overloaded: func(err error) bool {
			e, responded := cqlerror.AsServer(err)
			return responded && e.Code() == gocql.ErrCodeOverloaded
		},
		faultproxy.Unavailable: func(err error) bool {
			var e *gocql.RequestErrUnavailable
			return errors.As(err, &e) && e.Consistency == gocql.Quorum
		},
	} {
		fault := b.net.Add(faultproxy.Rule{Conditional: true, Fate: faultproxy.Withhold, Reply: faultproxy.Fail, Failure: f})
		if _, err := b.insert(wait(t), 1, "v"); !check(err) {
			t.Errorf("%s: %v", f, err)
		}
		fault.Remove()
	}
	fault := b.net.Add(faultproxy.Rule{Table: "t", Reply: faultproxy.Fail})
	defer fault.Remove()
	var e *gocql.RequestErrReadTimeout
	if err := b.client.Query("SELECT v FROM k.t WHERE p = 1").RetryPolicy(cqldriver.NoRetry).Exec(); !errors.As(err, &e) {
		t.Errorf("a read that times out: %v", err)
	}
}

// Which requests a rule hits.
func TestRules(t *testing.T) {
	b := newBed(t, cqlfake.Options{})
	update := func(v string) error {
		return b.client.Query("UPDATE k.t SET v = ? WHERE p = 1 AND c = 1", v).Exec()
	}
	batch := func() error {
		x := b.client.NewBatch(gocql.UnloggedBatch)
		x.Query("UPDATE k.t SET s = ? WHERE p = 1", "s")
		x.Query("UPDATE k.t SET v = ? WHERE p = 1 AND c = 2 IF v = null", "batched")
		_, _, err := b.client.MapExecuteBatchCAS(x, map[string]any{})
		return err
	}
	if err := errors.Join(update("0"), batch()); err != nil { // prepared from here on
		t.Fatal(err)
	}
	all := b.net.Add(faultproxy.Rule{Times: -1})
	third := b.net.Add(faultproxy.Rule{Statement: regexp.MustCompile("SET v"), Nth: 3, Times: 2})
	batches := b.net.Add(faultproxy.Rule{Ops: "BATCH", Times: -1})
	conditional := b.net.Add(faultproxy.Rule{Conditional: true, Times: -1})
	elsewhere := b.net.Add(faultproxy.Rule{Server: "127.0.83.9:1", Times: -1})
	other := b.net.Add(faultproxy.Rule{Table: "k.other", Times: -1})
	valued := b.net.Add(faultproxy.Rule{Times: -1, If: func(q faultproxy.Request) bool {
		return slices.ContainsFunc(q.Statements, func(s faultproxy.Statement) bool {
			return slices.ContainsFunc(s.Values, func(v []byte) bool { return string(v) == "2" })
		})
	}})
	for i := range 3 {
		if err := update(fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := batch(); err != nil {
		t.Fatal(err)
	}
	firings := all.Firings()
	if len(firings) != 4 {
		t.Fatalf("%d of 4 requests were hit", len(firings))
	}
	for _, f := range firings {
		seen, err := f.Wait(wait(t))
		if err != nil || !seen.Delivered || seen.Response == nil {
			t.Errorf("%v: %+v, %v", f.Request.Op, seen, err)
		}
	}
	last := firings[3].Request
	if last.Op != "BATCH" || len(last.Statements) != 2 || string(last.Statements[1].Values[0]) != "batched" || !last.Conditional() {
		t.Errorf("the batch is %+v", last)
	}
	if !firings[3].Seen().Response.NotApplied {
		t.Errorf("the refused batch was answered %+v", firings[3].Seen().Response)
	}
	// The first rule that matches counts.
	for name, f := range map[string]*faultproxy.Fault{"third": third, "batches": batches, "conditional": conditional, "elsewhere": elsewhere, "other": other, "valued": valued} {
		if n := len(f.Firings()); n != 0 {
			t.Errorf("%s: %d firings besides the first rule", name, n)
		}
		f.Remove()
	}
	all.Remove()
	third = b.net.Add(faultproxy.Rule{Statement: regexp.MustCompile("SET v"), Nth: 3, Times: 2})
	for i := range 6 {
		if err := update(fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(third.Firings()); n != 2 {
		t.Errorf("two from the third on: %d firings", n)
	}
	third.Remove()
	valued = b.net.Add(faultproxy.Rule{Times: -1, If: func(q faultproxy.Request) bool {
		return len(q.Statements) == 1 && len(q.Statements[0].Values) > 0 && string(q.Statements[0].Values[0]) == "2"
	}})
	for i := range 4 {
		if err := update(fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(valued.Firings()); n != 1 {
		t.Errorf("by value: %d firings", n)
	}
}

// Two answers on one connection change places.
func TestSwap(t *testing.T) {
	b := newBed(t, cqlfake.Options{Nodes: 1})
	fault := b.net.Add(faultproxy.Rule{Conditional: true, Reply: faultproxy.Swap})
	var first sync.WaitGroup
	var early time.Time
	first.Go(func() {
		if applied, err := b.insert(wait(t), 1, "one"); err != nil || !applied {
			t.Errorf("the first: %v, %v", applied, err)
		}
		early = time.Now()
	})
	f, err := fault.Next(wait(t))
	if err != nil {
		t.Fatal(err)
	}
	<-f.Known()
	second := b.net.Add(faultproxy.Rule{Conditional: true})
	if applied, err := b.insert(wait(t), 2, "two"); err != nil || !applied {
		t.Errorf("the second: %v, %v", applied, err)
	}
	first.Wait()
	if passed := second.Firings()[0]; early.Before(passed.At) {
		t.Error("the first was answered before the second was asked")
	}
}

// A request arrives although its client, with all its connections, is gone.
func TestLateWithoutClient(t *testing.T) {
	b := newBed(t, cqlfake.Options{Nodes: 2, Users: map[string]string{"u": "p"}})
	fault := b.net.Add(faultproxy.Rule{Conditional: true, Fate: faultproxy.Late, Reply: faultproxy.Drop})
	ctx, cancel := context.WithCancel(wait(t))
	called := make(chan error)
	go func() {
		_, err := b.insert(ctx, 1, "late")
		called <- err
	}()
	f, err := fault.Next(wait(t))
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-called; !errors.Is(err, context.Canceled) {
		t.Errorf("the call ended with %v", err)
	}
	b.client.Close()
	f.Release()
	seen, err := f.Wait(wait(t))
	if err != nil || seen.Err != nil || seen.Response == nil || !seen.Response.Applied {
		t.Errorf("%+v, %v", seen, err)
	}
	if v := b.stored(t, 1); v != "late" {
		t.Errorf("stored %q", v)
	}
}

// What is held is let go after its time; and Close leaves nothing behind, whatever
// is under way.
func TestAfterAndClose(t *testing.T) {
	b := newBed(t, cqlfake.Options{})
	after := b.net.Add(faultproxy.Rule{Conditional: true, Fate: faultproxy.Late, After: time.Millisecond})
	if applied, err := b.insert(wait(t), 1, "slow"); err != nil || !applied {
		t.Errorf("a request that was slow: %v, %v", applied, err)
	}
	after.Remove()
	rules := []faultproxy.Rule{{Fate: faultproxy.Withhold}, {Fate: faultproxy.Late}, {Reply: faultproxy.Hold}}
	for i := range rules {
		rules[i].Conditional = true
		fault := b.net.Add(rules[i])
		if _, err := b.insert(wait(t), 10+i, "v"); err == nil {
			t.Error("it was answered")
		}
		f := fault.Firings()[0]
		<-f.Known()
		defer func() {
			if seen, err := f.Wait(wait(t)); err != nil || i > 0 && seen.Err == nil {
				t.Errorf("after Close: %+v, %v", seen, err)
			}
		}()
	}
	b.client.Close()
	b.net.Close()
	if _, err := b.net.DialContext(wait(t), "tcp", b.server.Addresses()[0]); err == nil {
		t.Error("a closed network lets clients in")
	}
	if _, err := b.net.DialContext(wait(t), "tcp", "127.0.83.99:9042"); err == nil {
		t.Error("an address without a proxy can be dialled")
	}
}
