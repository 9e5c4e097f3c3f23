package sink_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sink"
)

const slowCallback = 200 * time.Millisecond

func (w *world) loadSlowApply(ctx context.Context, s *sink.State) (sink.Apply, error) {
	apply, err := w.load(ctx, s)
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		time.Sleep(slowCallback)
		return apply(r)
	}, err
}

func TestSlowApplyCommitsEverySecond(t *testing.T) {
	layouts(t, func(w *world) { w.wantSteadyCommits(w.loadSlowApply) })
}

func TestSlowKeyCommitsEverySecond(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, journal := range map[string]bool{"keyed": false, "journal by key": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, true, func(w *world) {
				if journal {
					onlyJournal(&w.cfg)
				}
				key := w.cfg.Key
				w.cfg.Key = func(r *kgo.Record) []any {
					time.Sleep(slowCallback)
					return key(r)
				}
				w.wantSteadyCommits(w.load)
			})
		})
	}
}

// wantSteadyCommits runs a sink whose backlog takes much longer than Timing.Stall.
func (w *world) wantSteadyCommits(load sink.Load) {
	w.cfg.Kafka.Timing.Stall = 5 * time.Second
	w.cfg.Client = append(w.cfg.Client, kgo.FetchMaxWait(100*time.Millisecond))
	w.pay(150)
	first := w.run("a", load)
	var stored int64
	for range 3 {
		time.Sleep(2500 * time.Millisecond)
		if w.offset(0) <= stored {
			w.t.Fatalf("the offset stays at %d", stored)
		}
		stored = w.offset(0)
	}
	began := time.Now()
	first.end()
	if took := time.Since(began); took > 2*time.Second || first.verdicts[fence.Duplicate] > 0 {
		w.t.Errorf("the sink stopped after %v, with the verdicts %v", took, first.verdicts)
	}
	w.run("b", load)
	w.settled()
}

// A write takes longer than the time after which the database counts as silent, and a batch as too large.
func TestSlowDatabaseLosesAndRejectsNoRecord(t *testing.T) {
	layouts(t, func(w *world) {
		w.cql.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, Delay: 7500 * time.Millisecond})
		w.start("a", w.neverReject)
		w.start("b", w.neverReject)
		w.pay(4)
		time.Sleep(3 * time.Minute)
		w.settled()
	})
}

// Only the first partition has input, so the other member is idle and gets it as a probe.
func TestSlowWritesStopMovingTheirPartition(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, took := range testutil.Sized([]time.Duration{40 * time.Second}, []time.Duration{10 * time.Second, 40 * time.Second, 5 * time.Minute}) {
		t.Run(took.String(), func(t *testing.T) {
			inWorld(t, false, func(w *world) {
				var loads atomic.Int32
				w.cfg.Table.RequestTimeout = 2 * took
				cluster := w.cql.ClusterConfig()
				cluster.Timeout = 2 * took
				w.cfg.Session = must(cassandra.Connect(w.ctx(), cluster, cassandra.Config{Keyspace: "app"}))
				w.t.Cleanup(w.cfg.Session.Close)
				for _, name := range []string{"a", "b"} {
					w.run(name, func(ctx context.Context, s *sink.State) (sink.Apply, error) {
						loads.Add(1)
						return w.load(ctx, s)
					}, w.neverReject)
				}
				time.Sleep(30 * time.Second)
				w.cql.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, Delay: took})
				write := func(d time.Duration) {
					for range d / took {
						record := &kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("1")}
						w.send(record)
						w.owe(record)
						time.Sleep(took)
					}
				}
				write(2*time.Minute + 5*took)
				before := loads.Load()
				write(testutil.Sized(5*time.Minute, 15*time.Minute))
				time.Sleep(2 * took)
				w.settled()
				if later := loads.Load() - before; later > 0 {
					w.t.Errorf("%d more calls of Load after the first %d", later, before)
				}
			})
		})
	}
}

func TestSeekFinishesOnSlowBrokers(t *testing.T) {
	testutil.SkipIfShort(t)
	inWorld(t, false, func(w *world) {
		link := slowlink.New(w.t, slowlink.Config{})
		defer link.SetRoundTrip(0)
		w.pay(4)
		w.start("a", func(c *sink.Config) { c.Client = append(c.Client, kgo.Dialer(link.Dialer(w.net.DialContext))) })
		w.settled()
		o := w.operator()
		seek := o.request(sinkctl.Seek, o.position(), 2)
		link.SetRoundTrip(3 * time.Second)
		time.Sleep(time.Minute)
		w.oweAgain(2)
		o.wantOutcome(o.put(seek), sinkctl.Applied)
		w.pay(1)
		w.settled()
		w.until("the lag is 0", func() bool { return w.groupOffset() == 5 })
	})
}

// The commits of the group's offset get no answer. A long Drain must not be spent on them.
func TestStopDoesNotWaitLongForTheGroupOffset(t *testing.T) {
	inWorld(t, false, func(w *world) {
		w.cfg.Kafka.Timing.Drain = 5 * time.Minute
		w.pay(1)
		a := w.start("a")
		w.settled()
		w.kafka.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.kafka.KeepControl()
			commit := r.(*kmsg.OffsetCommitRequest)
			if len(commit.Topics) == 0 || commit.Topics[0].Partitions[0].Offset != 2 { // Renewals go on.
				return nil, nil, false
			}
			return nil, nil, true
		})
		w.pay(1)
		w.settled()
		began := time.Now()
		a.end()
		if took := time.Since(began); took > 15*time.Second {
			w.t.Errorf("the sink stopped after %v", took)
		}
	})
}
