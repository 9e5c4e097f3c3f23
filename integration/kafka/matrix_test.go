//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// unknowns are the faults after which a client does not know what became of its
// request. Those that are late are let go by the test: to the client, or to the broker.
var unknowns = []struct {
	name  string
	fate  faultproxy.Fate
	reply faultproxy.Reply
	late  bool
}{
	{"answer lost", faultproxy.Forward, faultproxy.Drop, false},
	{"answer late", faultproxy.Forward, faultproxy.Hold, true},
	{"cut after it was done", faultproxy.Forward, faultproxy.Cut, false},
	{"cut within the answer", faultproxy.Forward, faultproxy.Tear, false},
	{"never sent, no answer", faultproxy.Withhold, faultproxy.Drop, false},
	{"cut before it was sent", faultproxy.Withhold, faultproxy.Cut, false},
	{"cut within the request", faultproxy.Torn, faultproxy.Drop, false},
	{"arrives when nobody waits", faultproxy.Late, faultproxy.Drop, true},
}

// behind is a bed whose owner reaches the brokers through proxies.
type behind struct {
	*bed
	net     *faultproxy.Network
	own     *process
	trouble troubleList
}

// newBehind prepares a group of its own.
func newBehind(t testing.TB, b bed) *behind {
	t.Helper()
	x := &behind{bed: &b, net: b.proxies(t)}
	b.cfg.Group = unique("behind")
	// Long sessions, so that requests which are not answered in time cost no tenure: on a
	// busy machine those next to the fault, too.
	b.cfg.Timing = ownership.Timing{TTL: 30 * time.Second, RequestTimeout: 700 * time.Millisecond, RenewEvery: 500 * time.Millisecond, Drain: 2 * time.Second}
	b.createClaims(t)
	return x
}

// start starts an owner.
func (x *behind) start(t testing.TB, opts ...kgo.Opt) *behind {
	t.Helper()
	x.own = x.process(t, "owner", newJudge(t), func(c *kafka.Config) { c.Hooks = append(c.Hooks, &x.trouble) }, append(opts, kgo.Dialer(x.net.DialContext))...)
	return x
}

// hit puts a fault in force for the next request of that kind.
func (x *behind) hit(i int, op, topic string) *faultproxy.Fault {
	return x.net.Add(faultproxy.Rule{Ops: op, Table: topic, Fate: unknowns[i].fate, Reply: unknowns[i].reply})
}

// letGo lets go what was held, and waits until nothing more comes of it.
func letGo(t testing.TB, f *faultproxy.Fault) {
	t.Helper()
	f.Remove()
	if len(f.Firings()) == 0 {
		t.Fatal("the fault hit nothing")
	}
	hit := f.Firings()[0]
	hit.Release()
	if _, err := hit.Wait(minute(t)); err != nil {
		t.Fatal(err)
	}
}

func needsProxies(t *testing.T) *bed {
	t.Helper()
	b := newBed(t, 1)
	if user, _ := b.cluster.Credentials(); user != "" {
		t.Skip("not applicable: requests cannot be sent late in the name of a client that has logged in")
	}
	return b
}

// A claim of which nobody knows whether it was appended: Acquire returns one tenure,
// the log names it, and one that lands late harms nobody.
func TestUnknownClaims(t *testing.T) {
	shared := needsProxies(t)
	t.Run("faults", func(t *testing.T) {
		for i, u := range unknowns {
			t.Run(u.name, func(t *testing.T) {
				t.Parallel()
				x := newBehind(t, *shared).start(t)
				var last ownership.Token
				for range testutil.Sized(2, 10) {
					fault := x.hit(i, "Produce", x.claimsTopic())
					tn, err := x.own.Acquire(minute(t), x.slot(0))
					testutil.Must(t, err)
					letGo(t, fault)                                                          // a late one has landed behind the tenure's own
					testutil.Until(t, time.Minute, "the log names the tenure", func() bool { // Acquire does not wait long for that
						h, err := x.own.Holder(minute(t), x.slot(0))
						return err == nil && h.Token == tn.Token() && h.Owner == x.own.Owner()
					})
					if tn.Token() <= last {
						t.Errorf("token %d after %d", tn.Token(), last)
					}
					if err := tn.Ensure(0); err != nil {
						t.Error(err)
					}
					last = tn.Token()
					testutil.Must(t, tn.Release(minute(t)))
				}
			})
		}
	})
	testutil.Figure(t, "Produce of claims: %d faults, %d times each: one tenure each time, under a higher token, which the log names", len(unknowns), testutil.Sized(2, 10))
}

// A proof of which nobody knows whether it was accepted: the deadline stays where the
// last good one put it, the next good one goes on from there, under the same token.
func TestUnknownProofs(t *testing.T) {
	shared := needsProxies(t)
	var doubted atomic.Int32
	t.Run("faults", func(t *testing.T) {
		for i, u := range unknowns {
			t.Run(u.name, func(t *testing.T) {
				t.Parallel()
				x := newBehind(t, *shared).start(t)
				tn, err := x.own.Acquire(minute(t), x.slot(0))
				testutil.Must(t, err)
				for range testutil.Sized(1, 5) {
					for _, op := range []string{"OffsetCommit", "Heartbeat"} {
						fault := x.hit(i, op, "")
						_, err := fault.Next(minute(t))
						testutil.Must(t, err)
						before := tn.Deadline()
						testutil.Until(t, time.Minute, "a proof after it", func() bool { return tn.Deadline().After(before) })
						letGo(t, fault)
						before = tn.Deadline()
						testutil.Until(t, time.Minute, "a proof after it came late", func() bool { return tn.Deadline().After(before) })
					}
				}
				if went := x.own.went(tn); len(went) > 1 { // more than the one fault
					doubted.Add(1)
					t.Logf("it went through %v; %v", went, x.trouble.last())
				}
				testutil.Until(t, time.Minute, "it is held, under the same token", func() bool {
					if tn.State().Terminal() {
						t.Fatal(tn.Err())
					}
					return tn.State() == ownership.Held
				})
			})
		}
	})
	testutil.Figure(t, "OffsetCommit and Heartbeat of proofs: %d faults: held in the end, under one token; %d were in doubt meanwhile", len(unknowns), doubted.Load())
}

// went returns the states that a tenure has entered.
func (j *judge) went(tn *ownership.Tenure) []ownership.State {
	j.mu.Lock()
	defer j.mu.Unlock()
	return append([]ownership.State{}, j.states[tenureKey{tn.Owner().String(), tn.Resource(), tn.Token()}]...)
}

// An answer that comes late but in time proves only from when the request was sent.
func TestDeadlineCountsFromTheSend(t *testing.T) {
	x := newBehind(t, *needsProxies(t))
	x.cfg.Timing.TTL, x.cfg.AllowShortSession = 6*time.Second, true
	x.start(t)
	tn, err := x.own.Acquire(minute(t), x.slot(0))
	testutil.Must(t, err)
	timing := x.cfg.Timing.WithDefaults()
	slow := x.net.Add(faultproxy.Rule{Ops: "Heartbeat,OffsetCommit", Reply: faultproxy.Hold, Times: -1, After: timing.RequestTimeout / 4})
	// A proof that was on its way before is no slow one, nor is one half of which was.
	testutil.Until(t, time.Minute, "two proofs were slow", func() bool {
		n := 0
		for _, f := range slow.Firings() {
			if f.Request.Op == "OffsetCommit" && f.Seen().Delivered {
				n++
			}
		}
		return n >= 2
	})
	for range 3 {
		before := tn.Deadline()
		testutil.Until(t, time.Minute, "a slow proof", func() bool { return tn.Deadline().After(before) })
		after := tn.Deadline()
		// The last heartbeat that was answered is of this proof, or of a later one.
		latest := time.Time{}
		for _, f := range slow.Firings() {
			if s := f.Seen(); s.Delivered && f.Request.Op == "Heartbeat" && f.At.After(latest) {
				latest = f.At
			}
		}
		if most := latest.Add(timing.Usable()); after.After(most) {
			t.Errorf("the deadline is %v beyond what the heartbeat's send allows", after.Sub(most))
		}
	}
	slow.Remove()
	// No commit comes through any more, though heartbeats do: at its deadline the tenure
	// is in doubt, and proven again under the same token when they do.
	lost := x.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Reply: faultproxy.Drop, Times: -1})
	testutil.Until(t, time.Minute, "it is in doubt", func() bool { return tn.State() == ownership.Suspect })
	lost.Remove()
	testutil.Until(t, time.Minute, "it is proven again", func() bool { return tn.State() == ownership.Held })
}

// The commit of an offset of which nobody knows whether it was done: it has one verdict,
// which agrees with what the group says.
func TestUnknownCommits(t *testing.T) {
	shared, _ := newCopies(t, 1)
	rounds := testutil.Sized(2, copied/copyBatch)
	t.Run("faults", func(t *testing.T) {
		for i, u := range unknowns {
			t.Run(u.name, func(t *testing.T) {
				t.Parallel()
				x := newBehind(t, *shared)
				var times atomic.Int32
				work := func(ctx context.Context, p *kafka.Partition) error {
					for times.Load() < int32(rounds) {
						batch, err := p.Next(ctx)
						if err != nil {
							return err
						}
						last := batch[len(batch)-1]
						fault := x.hit(i, "OffsetCommit", x.topic())
						v, err := p.Commit(ctx, last)
						if errors.Is(err, ownership.ErrNotHeld) { // a very busy machine
							fault.Remove()
							return err
						}
						letGo(t, fault)
						offsets, ferr := x.admin.FetchOffsets(minute(t), x.cfg.Group)
						if at, _ := offsets.Lookup(x.topic(), 0); v != fence.Accepted || ferr != nil || at.At != last.Offset+1 {
							t.Errorf("committing up to %d: %v, %v; the group says %d, %v", last.Offset, v, err, at.At, ferr)
						}
						times.Add(1)
					}
					return nil
				}
				w, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: x.cfg, MaxBatch: copyBatch, Work: work}, append([]kgo.Opt{kgo.Dialer(x.net.DialContext)}, x.opts...)...)
				testutil.Must(t, err)
				defer func() { testutil.Must(t, w.Close(minute(t))) }()
				testutil.Until(t, time.Minute, "all is committed", func() bool { return times.Load() == int32(rounds) })
			})
		}
	})
	testutil.Figure(t, "OffsetCommit of work: %d faults, %d times each: accepted, and the group says so", len(unknowns), rounds)
}

// protocols of transactions: since version 2 (KIP-890) brokers add partitions to a
// transaction by themselves, and take a new epoch for each.
var protocols = []struct {
	name string
	ops  []string
	opts []kgo.Opt
}{
	{"version 2", []string{"InitProducerID", "Produce", "TxnOffsetCommit", "EndTxn"}, nil},
	{"version 1", []string{"InitProducerID", "AddPartitionsToTxn", "AddOffsetsToTxn", "Produce", "TxnOffsetCommit", "EndTxn"}, []kgo.Opt{kgo.MaxVersions(kversion.V3_7_0())}},
}

// Writes into Kafka of which nobody knows what became: each has one verdict in the
// end, and it agrees with what a read of what is committed finds. What arrives late
// arrives within the next transaction.
func TestUnknownWrites(t *testing.T) {
	shared := needsProxies(t)
	// A partition for each: who reads what is committed waits for the open transactions
	// of all.
	out := unique("out")
	shared.createTopic(t, out, len(unknowns)*len(protocols), 3, nil)
	var mu sync.Mutex
	table := map[string][]map[string]int{} // results by protocol and operation, and by fault
	for _, protocol := range protocols {
		for _, op := range protocol.ops {
			for range unknowns {
				table[protocol.name+", "+op] = append(table[protocol.name+", "+op], map[string]int{})
			}
		}
	}
	t.Run("faults", func(t *testing.T) {
		for i, u := range unknowns {
			for p, protocol := range protocols {
				t.Run(u.name+", "+protocol.name, func(t *testing.T) {
					t.Parallel()
					x := newWriting(t, newBehind(t, *shared), out, int32(i*len(protocols)+p), protocol.opts...)
					for range testutil.Sized(1, 5) {
						for _, op := range protocol.ops {
							cell := x.cell(t, i, op)
							mu.Lock()
							table[protocol.name+", "+op][i][cell]++
							mu.Unlock()
						}
					}
					there := x.decided(t, out, x.partition)
					for value, v := range x.verdicts {
						if want := map[bool]int{true: 1}[v == fence.Accepted]; there[value] != want {
							t.Errorf("%s was %v, and is there %d times", value, v, there[value])
						}
					}
				})
			}
		}
	})
	for _, protocol := range protocols {
		for _, op := range protocol.ops {
			var row []string
			for i, results := range table[protocol.name+", "+op] {
				row = append(row, unknowns[i].name+": "+strings.TrimPrefix(fmt.Sprint(results), "map"))
			}
			testutil.Figure(t, "%s, %s: %s", protocol.name, op, strings.Join(row, "; "))
		}
	}
}

// writing is an owner that writes into one partition through proxies.
type writing struct {
	*behind
	fence     *kafka.Fence
	tenure    *ownership.Tenure
	out       string
	partition int32
	verdicts  map[string]fence.Verdict // in the end, by value
}

func newWriting(t testing.TB, group *behind, out string, partition int32, opts ...kgo.Opt) *writing {
	t.Helper()
	x := &writing{behind: group.start(t, opts...), out: out, partition: partition, verdicts: map[string]fence.Verdict{}}
	var err error
	x.fence, err = kafka.NewFence(minute(t), x.own.Ownership, kafka.FenceConfig{TransactionTimeout: time.Minute, Partitioner: kgo.ManualPartitioner()})
	testutil.Must(t, err)
	t.Cleanup(x.fence.Close)
	x.tenure, err = x.own.Acquire(minute(t), x.slot(0))
	testutil.Must(t, err)
	return x
}

// write writes one record, and notes what became of it in the end. It returns the
// first verdict, too: that of a caller who leaves when leave is closed.
func (x *writing) write(t testing.TB, w *kafka.Writer, leave <-chan struct{}) (first, last fence.Verdict, err error) {
	t.Helper()
	value := fmt.Sprint(x.cfg.Group, "-", len(x.verdicts))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if leave != nil {
		go func() {
			select {
			case <-leave:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	first, err = w.Write(ctx, &kgo.Record{Topic: x.out, Partition: x.partition, Value: []byte(value)})
	if (first == fence.Accepted) != (err == nil) {
		t.Errorf("%v with %v", first, err)
	}
	last = first
	if first == fence.Unknown {
		told := err
		if last, err = w.Settle(minute(t), told); last == fence.Unknown {
			t.Errorf("%s stays unknown: %v; first: %v", value, err, told)
		}
	}
	if last == fence.Stale && !x.tenure.State().Terminal() {
		t.Errorf("stale though there is nobody else: %v", err)
	}
	x.verdicts[value] = last
	return first, last, err
}

// tries are those of a write that a busy machine may cost its tenure, or its time.
const tries = 10

// cell does one thing to one request, and returns what the write came to.
func (x *writing) cell(t testing.TB, i int, op string) string {
	t.Helper()
	topic := ""
	if op == "Produce" {
		topic = x.out
	}
	var fault *faultproxy.Fault
	if op == "InitProducerID" {
		fault = x.hit(i, op, topic)
	}
	w := x.takeOver(t)
	if fault == nil {
		fault = x.hit(i, op, topic)
	}
	var leave chan struct{}
	if op == "EndTxn" { // when nobody knows, and nobody asks but Settle
		leave = make(chan struct{})
		go func() {
			defer close(leave)
			if f, err := fault.Next(t.Context()); err == nil {
				<-f.Known()
			}
		}()
	}
	first, last, err := x.write(t, w, leave)
	for try := 0; len(fault.Firings()) == 0; try++ { // a very busy machine
		if t.Logf("%s, %s: nothing was hit: %v", op, unknowns[i].name, err); try == tries {
			t.Fatalf("no %s was sent", op)
		}
		w = x.takeOver(t)
		first, last, err = x.write(t, w, leave)
	}
	x.letGoWithin(t, fault, func() {
		// Writes after it find everything in order. Where a late takeover arrives, this
		// process has fenced itself.
		for range tries {
			_, v, err := x.write(t, w, nil)
			if v == fence.Accepted {
				return
			}
			t.Logf("%s, %s: the write after it: %v, %v", op, unknowns[i].name, v, err)
			w = x.takeOver(t)
		}
		t.Errorf("%s, %s: no write after it is accepted", op, unknowns[i].name)
	})
	if first != last {
		return fmt.Sprintf("%v, then %v", first, last)
	}
	return last.String()
}

// takeOver takes the slot's transactional id over, as soon as the tenure is held.
func (x *writing) takeOver(t testing.TB) *kafka.Writer {
	t.Helper()
	for {
		testutil.Until(t, time.Minute, "the tenure is held, or over", func() bool { s := x.tenure.State(); return s == ownership.Held || s.Terminal() })
		if x.tenure.State().Terminal() { // where the machine is very busy
			testutil.Must(t, x.tenure.Release(minute(t)))
			var err error
			x.tenure, err = x.own.Acquire(minute(t), x.slot(0))
			testutil.Must(t, err)
		}
		w, err := x.fence.TakeOver(minute(t), x.tenure)
		if errors.Is(err, ownership.ErrNotHeld) {
			continue
		}
		testutil.Must(t, err)
		return w
	}
}

// letGoWithin lets go what was held while the first transaction of next is open.
func (x *writing) letGoWithin(t testing.TB, fault *faultproxy.Fault, next func()) {
	t.Helper()
	ctx, over := context.WithCancel(t.Context())
	open := x.net.Add(faultproxy.Rule{Ops: "TxnOffsetCommit", Reply: faultproxy.Hold})
	var letting sync.WaitGroup
	letting.Go(func() {
		gate, err := open.Next(ctx)
		if err == nil {
			<-gate.Known()
		}
		fault.Remove()
		for _, late := range fault.Firings() {
			late.Release()
			<-late.Done()
		}
		if err == nil {
			gate.Release()
		}
	})
	next()
	open.Remove()
	over()
	letting.Wait()
}
