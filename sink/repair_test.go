package sink_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

const firstPartition = topic + "/0"

// operator sends requests for the first partition, as the tenure command does.
type operator struct {
	w   *world
	log sinkctl.Log
}

func (w *world) operator() operator {
	o := must(kafka.NewObserver(w.ctx(), w.cfg.Kafka, w.cfg.Client...))
	w.t.Cleanup(func() { o.Close(context.Background()) })
	return operator{w, access.Of(o).SinkControl()}
}

func (o operator) awaitStatus(state sinkctl.State) (status *sinkctl.Status) {
	o.w.t.Helper()
	o.w.until("the partition is "+string(state), func() bool {
		status = sinkctl.StatusOf(o.log, firstPartition)
		return status != nil && status.State == state
	})
	return status
}

func (o operator) request(action sinkctl.Action, seen *sinkctl.Status, to int64) sinkctl.Request {
	r := sinkctl.NewRequest(action, firstPartition, "operator")
	r.From = *seen.Position
	r.Change = seen.Change
	r.TopicID = fmt.Sprintf("%x", [16]byte(must(o.w.admin.ListTopics(o.w.ctx(), topic))[topic].ID))
	r.To = to
	return r
}

func (o operator) put(r sinkctl.Request) sinkctl.Request {
	o.w.t.Helper()
	if err := sinkctl.Put(o.w.ctx(), o.log, r); err != nil {
		o.w.t.Fatal(err)
	}
	return r
}

func (o operator) wantOutcome(r sinkctl.Request, want sinkctl.Outcome) {
	o.w.t.Helper()
	var found *sinkctl.Request
	o.w.until("the request has a result", func() bool {
		found = sinkctl.Find(o.log, firstPartition, r.ID)
		return found != nil && found.Result != nil
	})
	if found.Result.Outcome != want {
		o.w.t.Errorf("%s to %d: %s, want %s", r.Action, r.To, found.Result.Outcome, want)
	}
}

// position pauses the partition for a moment, to see its exact position.
func (o operator) position() *sinkctl.Status {
	pause := o.put(sinkctl.NewRequest(sinkctl.SeekPause, firstPartition, "operator"))
	status := o.awaitStatus(sinkctl.Paused)
	if err := sinkctl.EndSeekPause(o.w.ctx(), o.log, pause); err != nil {
		o.w.t.Fatal(err)
	}
	o.awaitStatus(sinkctl.Running)
	return status
}

// oweAgain expects the first partition's records from an offset to be applied once more.
func (w *world) oweAgain(from int64) {
	for _, r := range w.log[:len(w.log):len(w.log)] {
		if r.Partition == 0 && r.Offset >= from {
			w.sent[w.place(r)+" balance "+string(r.Key)] += amountOf(r)
		}
	}
}

func (w *world) sendPoison(key string) {
	w.send(&kgo.Record{Topic: topic, Key: []byte(key), Value: []byte("poison")})
}

func TestSkip(t *testing.T) {
	for state, cause := range map[sinkctl.State]error{sinkctl.Blocked: errors.New("secret"), sinkctl.Failing: fmt.Errorf("secret: %w", sink.ErrRetry)} {
		t.Run(string(state), func(t *testing.T) {
			layouts(t, func(w *world) {
				w.pay(4)
				w.sendPoison("a2")
				w.sendPoison("a0")
				w.pay(4)
				w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, cause }))
				o := w.operator()
				for _, offset := range []int64{4, 5} {
					time.Sleep(2 * time.Minute) // the backoff is at its maximum
					status := o.awaitStatus(state)
					if status.Record == nil || *status.Record != offset || status.Position.Next != offset || strings.Contains(status.Cause, "secret") {
						w.t.Fatalf("status %+v at %+v, want record %d and no error text", status, status.Position, offset)
					}
					began := time.Now()
					o.wantOutcome(o.put(o.request(sinkctl.Skip, status, offset+1)), sinkctl.Applied)
					if waited := time.Since(began); waited > 2*time.Second {
						w.t.Errorf("the request waited %v for the backoff", waited)
					}
				}
				w.settled()
				o.awaitStatus(sinkctl.Running)
			})
		})
	}
}

func TestSeekIsAppliedOnce(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(6)
		w.start("a")
		w.settled()
		o := w.operator()
		seen := o.position()
		o.wantOutcome(o.put(o.request(sinkctl.Seek, seen, 2)), sinkctl.Applied)
		w.oweAgain(2)
		w.settled()
		// The partition is at the same offset again, but a second operator has not seen the replay.
		o.wantOutcome(o.put(o.request(sinkctl.Seek, seen, 2)), sinkctl.Moved)
		w.settled()
	})
}

func TestNewestRequestReplacesOlderOnes(t *testing.T) {
	for action, to := range map[sinkctl.Action]int64{sinkctl.Seek: 4, sinkctl.Cancel: 6} {
		inWorld(t, false, func(w *world) {
			w.pay(6)
			x := w.start("a")
			w.settled()
			x.end()
			o := w.operator()
			seen := o.awaitStatus(sinkctl.Stopped)
			mistake := o.put(o.request(sinkctl.Seek, seen, 0))
			time.Sleep(time.Second)
			correction := o.put(o.request(action, seen, to))
			w.start("b")
			o.wantOutcome(correction, sinkctl.Applied)
			o.wantOutcome(mistake, sinkctl.Moved)
			w.oweAgain(to)
			w.settled()
		})
	}
}

func TestRefusedRequests(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.pay(6)
		w.start("a")
		w.settled()
		o := w.operator()
		for name, c := range map[string]struct {
			change func(*sinkctl.Request)
			want   sinkctl.Outcome
		}{
			"the sink has advanced": {func(*sinkctl.Request) { w.pay(1); w.settled() }, sinkctl.Moved},
			"another topic":         {func(r *sinkctl.Request) { r.TopicID = "ab" }, sinkctl.Moved},
			"a block that is gone":  {func(r *sinkctl.Request) { r.Change = &sinkctl.Change{Kind: "expired"} }, sinkctl.Moved},
			"nothing to accept":     {func(r *sinkctl.Request) { r.Action = sinkctl.Accept }, sinkctl.Moved},
			"beyond the end":        {func(r *sinkctl.Request) { r.To = 100 }, sinkctl.OutOfRange},
			"negative":              {func(r *sinkctl.Request) { r.To = -1 }, sinkctl.OutOfRange},
			"old":                   {func(r *sinkctl.Request) { r.Time = r.Time.Add(-2 * time.Hour) }, sinkctl.TooLate},
		} {
			w.t.Log(name)
			r := o.request(sinkctl.Seek, o.position(), 0)
			c.change(&r)
			o.wantOutcome(o.put(r), c.want)
			w.settled()
		}
	})
}

// The owner stores its decision, but learns that only from its next takeover.
func TestDecisionWithLostResponse(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(6)
		a := w.start("a")
		w.settled()
		o := w.operator()
		request := o.request(sinkctl.Seek, o.position(), 3)
		var stored atomic.Bool
		outage := w.cql.Inject(cqlfake.Fault{Times: -1, Apply: true, Answer: cqlfake.NoAnswer, If: func(r cqlfake.Request) bool {
			for _, s := range r.Statements {
				if slices.ContainsFunc(s.Values, func(v cqlfake.Value) bool { return strings.Contains(string(v.Bytes), "outcome=") }) {
					stored.Store(true)
				}
			}
			return stored.Load()
		}})
		o.put(request)
		w.until("the decision is stored", stored.Load)
		time.Sleep(time.Second)
		a.stop()
		<-a.done // it cannot stop in order
		a.done <- nil
		outage.Remove()
		if found := sinkctl.Find(o.log, firstPartition, request.ID); found.Result != nil {
			w.t.Errorf("an unknown outcome was published as %s", found.Result.Outcome)
		}
		w.start("b")
		o.wantOutcome(request, sinkctl.Applied)
		w.oweAgain(3)
		w.settled()
	})
}

func TestPauseExpires(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.start("a", func(cfg *sink.Config) { cfg.Kafka.Timing.Stall = 20 * time.Second })
		o := w.operator()
		token := o.awaitStatus(sinkctl.Running).Token
		time.Sleep(time.Minute) // Otherwise the removal of the probation hint would also remove the expired pause.
		o.put(sinkctl.NewRequest(sinkctl.SeekPause, firstPartition, "operator"))
		o.awaitStatus(sinkctl.Paused)
		w.pay(3)
		time.Sleep(sinkctl.SeekPauseLifetime - 10*time.Second)
		if offset := w.offset(0); offset != 0 {
			w.t.Errorf("the paused partition is at offset %d", offset)
		}
		w.settled()
		if o.awaitStatus(sinkctl.Running).Token != token {
			w.t.Error("the pause counted as stalled work")
		}
	})
}

func TestStatusIsNotRewrittenWithoutAChange(t *testing.T) {
	testutil.SkipIfShort(t)
	inWorld(t, false, func(w *world) {
		w.sendPoison("a0")
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errors.New("bad") }))
		w.operator().awaitStatus(sinkctl.Blocked)
		time.Sleep(3 * time.Minute) // the process has removed its probation hint
		logEnd := func() int64 { return must(w.admin.ListEndOffsets(w.ctx(), "ledger-claims"))["ledger-claims"][0].Offset }
		before := logEnd()
		for range 10 {
			w.send(&kgo.Record{Topic: topic, Partition: 1, Key: []byte("a0"), Value: []byte("1")})
			time.Sleep(20 * time.Second)
		}
		if added := logEnd() - before; added != 0 {
			w.t.Errorf("a blocked and a running partition added %d records to the claims log", added)
		}
	})
}

func TestStatusOfOutage(t *testing.T) {
	inWorld(t, false, func(w *world) {
		x := w.start("a")
		o := w.operator()
		o.awaitStatus(sinkctl.Running)
		outage := w.cql.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.NoAnswer})
		w.pay(3)
		if status := o.awaitStatus(sinkctl.Failing); status.Since.IsZero() {
			w.t.Errorf("the status is %+v", status)
		}
		w.until("the hooks hear of it", func() bool {
			x.mu.Lock()
			defer x.mu.Unlock()
			return strings.Contains(fmt.Sprint(x.trouble), "the database does not respond")
		})
		outage.Remove()
		w.settled()
		o.awaitStatus(sinkctl.Running)
	})
}

func TestGroupResetIsReported(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.pay(6)
		restart := func(want string) {
			x := w.start("a")
			w.settled()
			time.Sleep(30 * time.Second)
			x.end()
			if got := fmt.Sprint(x.trouble); x.reported(sink.ErrGroupReset) != min(1, len(want)) || !strings.Contains(got, want) {
				w.t.Errorf("reported %s, want %q", got, want)
			}
		}
		restart("")
		restart("")
		must(w.admin.CommitOffsets(w.ctx(), "ledger", kadm.Offsets{topic: {0: {Topic: topic, At: 2, LeaderEpoch: -1}}}))
		restart("tenure sink seek --offset 2 ledger payments/0")
		restart("")
		if reset := w.operator().awaitStatus(sinkctl.Stopped).Reset; reset == nil || reset.Offset != 2 {
			w.t.Errorf("after a restart the status has the reset %+v", reset)
		}
		must(w.admin.DeleteOffsets(w.ctx(), "ledger", kadm.TopicsSet{topic: {0: {}}}))
		restart("tenure sink seek --start ledger payments/0")
	})
}
