package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// slowWorld has brokers that need a login, and an input that gets one record a second in each partition.
type slowWorld struct {
	*world
	slow    *kafkatest.Slow
	events  *kafkatest.Process
	ctx     context.Context
	running sync.WaitGroup
	commits []atomic.Int64 // By partition.

	maxTransaction  atomic.Int32 // transaction.max.timeout.ms, or 0.
	refusedTimeouts atomic.Int32
}

// A slowService copies the input in transactions, with default settings, until w.ctx ends.
type slowService func(w *slowWorld)

func inSlowWorld(t *testing.T, brokers, partitions int, delays kafkatest.Delays, test func(*slowWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &slowWorld{world: &world{World: &kafkatest.World{T: t}}, events: kafkatest.NewProcess("o"), commits: make([]atomic.Int64, partitions)}
		w.cfg = Config{Group: "g", Topics: []string{"work"}, Owner: "o", AllowSingleReplica: true, Hooks: ownership.Hooks{w.events}}
		w.Cluster = kfake.MustCluster(kfake.Ports([]int{9001, 9002, 9003}[:brokers]...), kfake.ListenFn(w.Net.Listen),
			kfake.SeedTopics(int32(partitions), "work", "out"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"))
		t.Cleanup(w.Cluster.Close)
		w.Cluster.ControlKey(kmsg.InitProducerID.Int16(), w.limitTransactions)
		testutil.Must(t, CreateClaimsTopic(w.Ctx(), w.cfg, w.options(w.Net.DialContext)...))
		w.slow = kafkatest.NewSlow(t, delays)
		w.Dial = w.slow.Dialer(w.Net.DialContext)
		var stop context.CancelFunc
		w.ctx, stop = context.WithCancel(t.Context())
		defer func() {
			if t.Failed() {
				for _, event := range w.events.Events() {
					t.Log(event)
				}
			}
			w.slow.Set(kafkatest.Delays{})
			stop()
			w.running.Wait()
		}()
		w.running.Go(w.feed)
		test(w)
	})
}

// limitTransactions gives every accepted id five minutes, like kafkatest.AllowLongTransactions.
func (w *slowWorld) limitTransactions(r kmsg.Request) (kmsg.Response, error, bool) {
	w.Cluster.KeepControl()
	req := r.(*kmsg.InitProducerIDRequest)
	if limit := w.maxTransaction.Load(); limit == 0 || req.TransactionalID == nil || req.TransactionTimeoutMillis <= limit {
		req.TransactionTimeoutMillis = 300_000
		return nil, nil, false
	}
	w.refusedTimeouts.Add(1)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ErrorCode = kerr.InvalidTransactionTimeout.Code
	return resp, nil, true
}

func (w *slowWorld) options(dial kafkatest.Dialer) []kgo.Opt {
	return append(w.Opts(dial), kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism()))
}

func (w *slowWorld) feed() {
	cl, _ := kgo.NewClient(append(w.options(w.Net.DialContext), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	defer cl.Close()
	for ; w.ctx.Err() == nil; _ = retry.Sleep(w.ctx, time.Second) {
		for partition := range w.commits {
			cl.Produce(w.ctx, &kgo.Record{Topic: "work", Partition: int32(partition)}, nil)
		}
	}
}

func slowWorker(w *slowWorld) {
	work := func(ctx context.Context, p *Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			if _, err := p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "out"}); err != nil {
				return err
			}
			w.commits[batch[0].Partition].Add(1)
		}
	}
	worker, err := NewWorker(w.ctx, WorkerConfig{Config: w.cfg, Transactions: &FenceConfig{}, Work: work}, w.options(w.Dial)...)
	if err != nil {
		w.T.Error(err)
		return
	}
	<-w.ctx.Done()
	_ = worker.Close(context.Background())
}

var plainSessions atomic.Int64

func slowPlainSession(w *slowWorld) {
	id := fmt.Sprint("plain", plainSessions.Add(1))
	s, _ := kgo.NewGroupTransactSession(append(w.options(w.Dial), kgo.ConsumerGroup("plain"), kgo.ConsumeTopics("work"), kgo.TransactionalID(id))...)
	defer s.Close()
	for ; w.ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		fetches := s.PollFetches(w.ctx)
		if fetches.NumRecords() == 0 || s.Begin() != nil {
			continue
		}
		err := s.ProduceSync(w.ctx, &kgo.Record{Topic: "out"}).FirstErr()
		if committed, _ := s.End(w.ctx, err == nil); committed {
			fetches.EachRecord(func(r *kgo.Record) { w.commits[r.Partition].Add(1) })
		}
	}
}

func (w *slowWorld) start(service slowService, processes int) {
	for range processes {
		w.running.Go(func() { service(w) })
	}
}

// progress is what it has cost to commit in every partition.
type progress struct {
	took   time.Duration
	logins int64
}

func (p progress) String() string {
	return fmt.Sprintf("%.1f s and %d logins", p.took.Seconds(), p.logins)
}

func (w *slowWorld) awaitCommits() progress {
	began, logins := time.Now(), w.slow.Logins.Load()
	before := make([]int64, len(w.commits))
	for i := range before {
		before[i] = w.commits[i].Load()
	}
	for i := range before {
		for w.commits[i].Load() == before[i] {
			if time.Sleep(100 * time.Millisecond); time.Since(began) > 8*time.Minute {
				w.T.Fatalf("no commit in partition %d after %v and %d logins", i, time.Since(began), w.slow.Logins.Load()-logins)
			}
		}
	}
	return progress{time.Since(began), w.slow.Logins.Load() - logins}
}

func (w *slowWorld) wantNoLoss() {
	for _, change := range w.events.Transitions() {
		if change.To == ownership.Lost {
			w.T.Errorf("a tenure was lost: %v", change.Cause)
		}
	}
}

func TestWorkerStartsAndCommitsOnSlowBrokers(t *testing.T) {
	testutil.SkipIfShort(t)
	const sec = time.Second
	only := func(key kmsg.Key, delay time.Duration) kafkatest.Delays {
		return kafkatest.Delays{Request: delay, Key: &key}
	}
	for name, c := range map[string]struct {
		delays kafkatest.Delays
		within time.Duration
		inCore bool
	}{
		"login of 3 s":           {kafkatest.Delays{Login: 3 * sec}, time.Minute, true},
		"dial of 5 s":            {kafkatest.Delays{Dial: 5 * sec}, 90 * sec, true},
		"requests of 3 s":        {kafkatest.Delays{Request: 3 * sec}, 6 * time.Minute, true}, // A new connection has three.
		"login of 9 s":           {kafkatest.Delays{Login: 9 * sec}, 4 * time.Minute, true},
		"dial of 9 s":            {kafkatest.Delays{Dial: 9 * sec}, 4 * time.Minute, false},
		"Metadata of 5 s":        {only(kmsg.Metadata, 5*sec), 4 * time.Minute, false},
		"FindCoordinator of 9 s": {only(kmsg.FindCoordinator, 9*sec), 4 * time.Minute, false},
		"ListOffsets of 5 s":     {only(kmsg.ListOffsets, 5*sec), 4 * time.Minute, false},
		"OffsetFetch of 9 s":     {only(kmsg.OffsetFetch, 9*sec), 4 * time.Minute, false},
		"InitProducerID of 9 s":  {only(kmsg.InitProducerID, 9*sec), 4 * time.Minute, false},
		"Produce of 12 s":        {only(kmsg.Produce, 12*sec), 6 * time.Minute, true},
		"Fetch of 9 s":           {only(kmsg.Fetch, 9*sec), 4 * time.Minute, false},
		"TxnOffsetCommit of 9 s": {only(kmsg.TxnOffsetCommit, 9*sec), 6 * time.Minute, false},
		"EndTxn of 9 s":          {only(kmsg.EndTxn, 9*sec), 4 * time.Minute, false},
	} {
		for _, brokers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/%d brokers", name, brokers), func(t *testing.T) {
				if !c.inCore || brokers > 1 {
					testutil.FullOnly(t)
				}
				var plain progress
				inSlowWorld(t, brokers, 2, c.delays, func(w *slowWorld) {
					w.start(slowPlainSession, 1)
					plain = w.awaitCommits()
				})
				inSlowWorld(t, brokers, 2, c.delays, func(w *slowWorld) {
					w.start(slowWorker, 1)
					first := w.awaitCommits()
					t.Logf("the first commits took %v, and the next %v; franz-go's first took %v", first, w.awaitCommits(), plain)
					if first.took > c.within {
						w.T.Errorf("want the first commits within %v", c.within)
					}
					w.wantNoLoss()
				})
			})
		}
	}
}

func TestWorkerKeepsCommittingWhenEveryRequestTakesThreeSeconds(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			measure := func(service slowService) (rounds []time.Duration) {
				inSlowWorld(t, brokers, 4, kafkatest.Delays{}, func(w *slowWorld) {
					w.start(service, 1)
					time.Sleep(20*time.Second + time.Second/2)
					w.slow.Set(kafkatest.Delays{Request: 3 * time.Second})
					for range 10 {
						rounds = append(rounds, w.awaitCommits().took.Round(time.Second))
					}
					w.wantNoLoss()
				})
				return rounds
			}
			plain, rounds := measure(slowPlainSession), measure(slowWorker)
			t.Logf("commits in all partitions took %v; franz-go needed %v", rounds, plain)
			if limit := 2 * time.Minute; slices.Max(rounds) > limit {
				t.Errorf("want at most %v", limit)
			}
		})
	}
}

func TestGroupReconnectsToABrokerWithSlowLogins(t *testing.T) {
	testutil.FullOnly(t)
	const processes = 10
	for _, login := range []time.Duration{400 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(login.String(), func(t *testing.T) {
			measure := func(service slowService) (atStart int64, reconnect progress) {
				inSlowWorld(t, 1, processes, kafkatest.Delays{}, func(w *slowWorld) {
					w.start(service, processes)
					time.Sleep(20 * time.Second)
					w.awaitCommits()
					time.Sleep(time.Second / 2) // No commit is in flight.
					atStart = w.slow.Logins.Load()
					w.slow.Set(kafkatest.Delays{BlockingLogin: login})
					w.slow.Disconnect()
					reconnect = w.awaitCommits()
					time.Sleep(time.Minute - reconnect.took)
					reconnect.logins = w.slow.Logins.Load() - atStart
					w.wantNoLoss()
				})
				return atStart, reconnect
			}
			plainAtStart, plain := measure(slowPlainSession)
			atStart, reconnect := measure(slowWorker)
			t.Logf("the start took %d logins, and the reconnect %v; franz-go needed %d, and %v", atStart, reconnect, plainAtStart, plain)
			if reconnect.logins > atStart || reconnect.took > 6*plain.took {
				t.Error("want no more logins than at the start, and at most six times as long as franz-go")
			}
		})
	}
}

func TestStartNamesTheStepThatTimesOut(t *testing.T) {
	for says, delays := range map[string]kafkatest.Delays{
		"has not responded to SASLAuthenticate within 16s: read pipe: i/o timeout; the broker accepts connections":        {Login: time.Minute},
		"no connection to localhost:9001 within 16s; check that Kafka is up, the seed brokers are right, and DNS answers": {Dial: time.Minute},
	} {
		inSlowWorld(t, 1, 1, delays, func(w *slowWorld) {
			_, err := New(w.ctx, w.cfg, w.options(w.Dial)...)
			if err == nil || !strings.Contains(err.Error(), says) {
				w.T.Errorf("got %v, want an error with %q", err, says)
			}
		})
	}
}

func TestSlowAnswerKeepsTheTransactionTimeoutThatBrokersAllow(t *testing.T) {
	inSlowWorld(t, 1, 2, kafkatest.Delays{}, func(w *slowWorld) {
		w.maxTransaction.Store(30_000)
		w.start(slowWorker, 1)
		w.awaitCommits()
		w.slow.Set(kafkatest.Delays{Request: 3 * time.Second})
		time.Sleep(3 * time.Second)
		w.slow.Set(kafkatest.Delays{})
		for range 20 {
			if round := w.awaitCommits(); round.took > 5*time.Second {
				t.Errorf("a round of commits took %v", round)
			}
		}
		if w.refusedTimeouts.Load() == 0 {
			t.Error("the Worker has not asked for a longer timeout")
		}
	})
}
