//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// transactionPoints are between each two steps of claim, transaction opened, Held, poll,
// process, produce, offsets, end of transaction. 22 is InitProducerID, 9 OffsetFetch, 0t
// Produce, 28 TxnOffsetCommit, 26 EndTxn. Produce and offsets are sent side by side.
var transactionPoints = []struct{ name, events string }{
	{"transaction about to be opened", "22>"},
	{"transaction opened, not known", "22> 22<"},
	{"held, offset not read", "held 9>"},
	{"offset read, nothing polled", "held 9> 9<"},
	{"polled, not processed", "committed polled"},
	{"processed, nothing sent", "committed processed"},
	{"records about to be sent", "committed 0t>"},
	{"records appended, not known", "committed 0t> 0t<"},
	{"offset about to be sent", "committed 28>"},
	{"offset taken, not known", "committed 28> 28<"},
	{"end about to be sent", "committed 26>"},
	{"ended, not known", "committed 26> 26<"},
}

// copied is how many records a partition has that is copied.
const copied = 60

// relay is a partition that is copied by a process which sleeps, and then by another.
type relay struct {
	*bed
	to      copying
	judge   *judge
	net     *faultproxy.Network
	sent    *faultproxy.Fault // what the victim sends in transactions
	victim  *kin
	rival   *kafka.Worker
	trouble troubleList   // of the rival
	resumed chan struct{} // closed when the rival may go on after its first batch
}

// newRelay prepares a group of its own.
func newRelay(t testing.TB, shared *bed, to copying) *relay {
	t.Helper()
	b := *shared
	b.cfg.Group = unique("relay")
	b.cfg.Timing = ownership.Timing{TTL: 3 * time.Second}
	b.cfg.AllowShortSession = true // brokers are whole here
	b.createClaims(t)
	return &relay{bed: &b, to: to, judge: newJudge(t), net: b.proxies(t), resumed: make(chan struct{})}
}

// start starts the victim.
func (r *relay) start(t testing.TB, pause []string) {
	t.Helper()
	r.sent = r.net.Add(faultproxy.Rule{
		Ops: "Produce,AddPartitionsToTxn,AddOffsetsToTxn,TxnOffsetCommit,EndTxn", Statement: regexp.MustCompile("^" + r.cfg.Group + "/"), Times: -1,
	})
	spec := childSpec{Config: r.cfg, Seeds: r.cluster.Addresses(), Pause: pause, Copy: &r.to, Via: r.net.Proxies()}
	spec.Config.Owner = "victim"
	r.victim = spec.start(t, "victim", r.judge)
}

// proxies puts one before each broker.
func (b *bed) proxies(t testing.TB) *faultproxy.Network {
	t.Helper()
	network, err := faultproxy.New(faultproxy.NewKafka(), b.brokerAddresses(t)...)
	testutil.Must(t, err)
	t.Cleanup(network.Close)
	return network
}

// takeOver lets the rival in while the victim sleeps, and returns when it has copied a
// batch; before that it calls look.
func (r *relay) takeOver(t testing.TB, look func()) {
	t.Helper()
	cfg := r.cfg
	cfg.Owner, cfg.Hooks = "rival", ownership.Hooks{r.judge, &r.trouble}
	began, first := make(chan struct{}), make(chan struct{})
	var once, twice sync.Once
	passed := func(event string) {
		switch event {
		case "polled":
			once.Do(func() {
				look()
				close(began)
			})
		case "committed":
			twice.Do(func() { close(first) })
			<-r.resumed
		}
	}
	told := func(*kafka.Partition, error, copyVerdict) {} // finish reads what became of it
	var err error
	r.rival, err = r.to.worker(minute(t), cfg, passed, told, r.opts...)
	testutil.Must(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = r.rival.Close(ctx)
	})
	for _, c := range []chan struct{}{began, first} {
		select {
		case <-c:
		case <-time.After(time.Minute):
			r.goOn() // so that it can close
			t.Fatal("the rival does not get to work")
		}
	}
}

func (r *relay) goOn() { close(r.resumed) }

// finish waits until everything is copied and everybody has ended, and checks that
// every record is there once, and every verdict of the victim true.
func (r *relay) finish(t testing.TB) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the rival heard %v", r.trouble.all())
			for _, l := range slices.Concat(r.victim.told("transition"), r.victim.told("verdict")) {
				t.Logf("the victim told %+v %+v", l, l.Verdict)
			}
		}
	}()
	// On a busy machine sessions of 3 s end, too, and what was under way begins anew.
	testutil.Until(t, 3*time.Minute, "all is copied", func() bool {
		offsets, err := r.admin.FetchOffsets(minute(t), r.cfg.Group)
		if err != nil {
			return false
		}
		at, ok := offsets.Lookup(r.topic(), 0)
		return ok && at.At == copied
	})
	r.victim.Leave()
	testutil.Must(t, r.rival.Close(minute(t)))
	there := r.decided(t, r.to.Topic, r.to.Partition)
	times := map[string]int{}
	for copy, n := range there {
		value, _, _ := strings.Cut(copy, "/")
		times[value] += n
	}
	for i := range copied {
		if n := times[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d is there %d times", i, n)
		}
	}
	accepted := map[string]int{}
	for _, l := range r.victim.told("verdict") {
		for _, c := range l.Verdict.Copies {
			accepted[c] += map[bool]int{true: 1}[l.Verdict.Verdict == fence.Accepted]
		}
	}
	for c, n := range accepted {
		if there[c] != n {
			t.Errorf("%s was accepted %d times, and is there %d times", c, n, there[c])
		}
	}
}

// decided is visible when no transaction is open any more: of one that was told to end,
// brokers tell readers a little later than whoever told them.
func (b *bed) decided(t testing.TB, topic string, partition int32) map[string]int {
	t.Helper()
	testutil.Until(t, time.Minute, "all transactions have ended", func() bool {
		stable, err := b.admin.ListCommittedOffsets(minute(t), topic)
		if err != nil {
			return false
		}
		ends, err := b.admin.ListEndOffsets(minute(t), topic)
		if err != nil {
			return false
		}
		s, known := stable.Lookup(topic, partition)
		e, _ := ends.Lookup(topic, partition)
		return known && s.Err == nil && e.Err == nil && s.Offset == e.Offset
	})
	return b.visible(t, topic, partition)
}

// visible reads what is committed in a partition, and counts values.
func (b *bed) visible(t testing.TB, topic string, partition int32) map[string]int {
	t.Helper()
	ends, err := b.admin.ListCommittedOffsets(minute(t), topic)
	testutil.Must(t, errors.Join(err, ends.Error()))
	end, _ := ends.Lookup(topic, partition)
	cl, err := kgo.NewClient(append(append([]kgo.Opt{}, b.opts...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))...)
	testutil.Must(t, err)
	defer cl.Close()
	values := map[string]int{}
	for next := int64(0); next < end.Offset; {
		fetches := cl.PollFetches(minute(t))
		testutil.Must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				values[string(r.Value)]++
			}
		})
	}
	return values
}

// newCopies makes a topic of one partition with records to copy, and one to copy them
// to, with a partition for each relay: who reads what is committed waits for the open
// transactions of all.
func newCopies(t testing.TB, relays int) (b *bed, out string) {
	t.Helper()
	b = newBed(t, 1)
	if user, _ := b.cluster.Credentials(); user != "" {
		t.Skip("not applicable: the processes of this test do not log in")
	}
	cl, err := kgo.NewClient(append(append([]kgo.Opt{}, b.opts...), kgo.DefaultProduceTopic(b.topic()))...)
	testutil.Must(t, err)
	defer cl.Close()
	var records []*kgo.Record
	for i := range copied {
		records = append(records, &kgo.Record{Value: fmt.Append(nil, i)})
	}
	testutil.Must(t, cl.ProduceSync(minute(t), records...).FirstErr())
	out = unique("copies")
	b.createTopic(t, out, relays, 3, nil)
	return b, out
}

// A worker that writes into Kafka is stopped between any two steps of its transactions,
// past its session, and runs on while its successor works. Whatever it still sends, no
// broker takes; and the output has every record once.
func TestFrozenTransaction(t *testing.T) {
	rounds := testutil.Sized(1, 20)
	shared, out := newCopies(t, len(transactionPoints)*rounds)
	var (
		mu       sync.Mutex
		lost     []time.Duration
		handover []time.Duration
		refused  = map[string]int{}
		verdicts = map[string]map[fence.Verdict]int{} // of what was under way, by point
		stale    int
	)
	t.Run("points", func(t *testing.T) {
		places := make(chan struct{}, 6) // that many groups at once
		for i, p := range transactionPoints {
			verdicts[p.name] = map[fence.Verdict]int{}
			for round := range rounds {
				t.Run(strings.ReplaceAll(p.name, " ", "_"), func(t *testing.T) {
					t.Parallel()
					places <- struct{}{}
					defer func() { <-places }()
					r := newRelay(t, shared, copying{out, int32(i*rounds + round)})
					r.start(t, strings.Fields(p.events))
					r.victim.Stopped()
					froze := boot()
					r.takeOver(t, func() {
						mu.Lock()
						defer mu.Unlock()
						handover = append(handover, boot()-froze)
					})
					before, known := len(r.sent.Firings()), len(r.victim.told("verdict"))
					held := r.victim.holds()
					r.goOn()
					thawed := r.victim.thaw()
					l := r.victim.woke(t, thawed, held)
					r.finish(t)
					again := r.victim.ownsAgain(thawed)

					mu.Lock()
					defer mu.Unlock()
					lost = append(lost, l...)
					for _, f := range r.sent.Firings()[before:] {
						seen, err := f.Wait(minute(t))
						testutil.Must(t, err)
						switch {
						case seen.Response == nil, boot()-time.Since(f.At) > again:
						case seen.Response.Applied:
							t.Errorf("a broker took a late %s", f.Request.Op)
						default:
							code, _, _ := strings.Cut(seen.Response.Message, ":")
							refused[f.Request.Op+" "+code]++
						}
					}
					for _, l := range r.victim.told("verdict")[known:] {
						if l.At > again {
							break
						}
						verdicts[p.name][l.Verdict.Verdict]++
						if l.Verdict.Stale {
							stale++
						} else {
							t.Logf("%v: %s", l.Verdict.Verdict, l.Text)
						}
					}
				})
			}
		}
	})
	if len(handover) == 0 {
		return
	}
	slices.Sort(lost)
	slices.Sort(handover)
	testutil.Figure(t, "%d freezes at %d points of a transaction: no overlap, every record copied once; another owner at work %v after the freeze at the median, %v at most",
		len(handover), len(transactionPoints), handover[len(handover)/2].Round(time.Millisecond), handover[len(handover)-1].Round(time.Millisecond))
	testutil.Figure(t, "late requests of old owners: %v", refused)
	var list []string
	for _, p := range transactionPoints {
		if len(verdicts[p.name]) > 0 {
			list = append(list, p.name+": "+strings.TrimPrefix(fmt.Sprint(verdicts[p.name]), "map"))
		}
	}
	testutil.Figure(t, "what old owners were told of the write they slept in: %s", strings.Join(list, "; "))
	if stale == 0 || len(refused) == 0 {
		t.Error("nothing late was refused: this run has shown nothing")
	}
	if len(lost) > 0 {
		testutil.Figure(t, "%d old tenures were over %v after waking at the median, %v at most", len(lost), lost[len(lost)/2].Round(100*time.Microsecond), lost[len(lost)-1].Round(time.Millisecond))
	}
}

// A broker ends a transaction long after it was told to, when the new owner has read
// what was committed until then. This is what happens where the new owner opens its
// first transaction when it has something to write.
func TestLateEndWithoutTakeover(t *testing.T) {
	b, out := newCopies(t, 1)
	network := b.proxies(t)
	rounds := testutil.Sized(3, 20)
	for round := range rounds {
		producer := func(opts ...kgo.Opt) *kgo.Client {
			cl, err := kgo.NewClient(append(append(opts, b.opts...), kgo.TransactionalID(fmt.Sprint(b.cfg.Group, round)), kgo.DefaultProduceTopic(out))...)
			testutil.Must(t, err)
			t.Cleanup(cl.Close)
			return cl
		}
		old, newer := producer(kgo.Dialer(network.DialContext)), producer()
		testutil.Must(t, old.BeginTransaction())
		testutil.Must(t, old.ProduceSync(minute(t), kgo.StringRecord("old")).FirstErr())
		held := network.Add(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late, Reply: faultproxy.Drop, Times: -1})
		ctx, sleep := context.WithCancel(t.Context())
		var ending sync.WaitGroup
		ending.Go(func() { _ = old.EndTransaction(ctx, kgo.TryCommit) })
		late, err := held.Next(minute(t))
		testutil.Must(t, err)

		read := b.visible(t, out, 0)
		late.Release()
		seen, err := late.Wait(minute(t))
		testutil.Must(t, err)
		if seen.Response == nil || !seen.Response.Applied {
			t.Fatalf("the late end was refused: %+v", seen.Response)
		}
		testutil.Until(t, time.Minute, "what the new owner has read is wrong", func() bool { return b.visible(t, out, 0)["old"] == read["old"]+1 })
		testutil.Must(t, newer.BeginTransaction())
		testutil.Must(t, newer.ProduceSync(minute(t), kgo.StringRecord("new")).FirstErr())
		testutil.Must(t, newer.EndTransaction(minute(t), kgo.TryCommit)) // and it does not notice
		sleep()
		ending.Wait()
		held.Remove()
	}
	testutil.Figure(t, "transactions opened by the first write: %d of %d late ends were taken after the new owner had read", rounds, rounds)
}

// The same with a worker: its process is stopped when it has told its transaction to
// end. No late end changes what the new owner has read.
func TestLateEndOfTransaction(t *testing.T) {
	rounds := testutil.Sized(3, 20)
	shared, out := newCopies(t, rounds)
	t.Run("rounds", func(t *testing.T) {
		for round := range rounds {
			t.Run(fmt.Sprint(round), func(t *testing.T) {
				t.Parallel()
				r := newRelay(t, shared, copying{out, int32(round)})
				held := r.net.Add(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late, Reply: faultproxy.Drop, Nth: 2, Times: -1})
				r.start(t, nil)
				_, err := held.Next(minute(t))
				testutil.Must(t, err)
				r.victim.Freeze()
				var read map[string]int
				r.takeOver(t, func() { read = r.visible(t, out, int32(round)) })
				old := fmt.Sprint("/", r.victim.holds()[r.slot(0)])
				for _, late := range held.Firings() {
					late.Release()
					if seen, err := late.Wait(minute(t)); err != nil || seen.Response == nil || seen.Response.Applied {
						t.Errorf("a late end was not refused: %+v, %v", seen, err)
					}
				}
				held.Remove()
				r.goOn()
				r.victim.thaw()
				r.finish(t)
				for c := range r.visible(t, out, int32(round)) {
					if strings.HasSuffix(c, old) && read[c] == 0 {
						t.Errorf("%s of the old owner appeared after the new one had read", c)
					}
				}
			})
		}
	})
	testutil.Figure(t, "transactions opened before anything is read: %d late ends were refused, every record copied once", rounds)
}

// useTransactionVersion lowers the feature transaction.version, which exists since Kafka 4.
func useTransactionVersion(t *testing.T, cl *kgo.Client, version int16) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	feature := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	feature.Feature, feature.MaxVersionLevel, feature.UpgradeType = "transaction.version", version, 2
	req.FeatureUpdates = append(req.FeatureUpdates, feature)
	if version < 2 { // what it begins with
		resp, err := req.RequestWith(minute(t), cl)
		testutil.Must(t, err)
		testutil.Must(t, kerr.ErrorForCode(resp.ErrorCode))
	}
	testutil.Until(t, time.Minute, "the brokers have that version", func() bool {
		resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(minute(t), cl)
		return err == nil && slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "transaction.version" && f.MaxVersionLevel == version
		})
	})
}

// Brokers refuse a record, with transactions of either version: 1 is that of all before 4.0. The
// writer undoes that transaction, and goes on: it does not fence itself.
func TestRefusedRecord(t *testing.T) {
	t.Parallel()
	b := newBedOn(t, cluster.Kafka{Brokers: 1, BrokerSession: three.BrokerSession}.ForTest(t), 1)
	cl, err := kgo.NewClient(b.opts...)
	testutil.Must(t, err)
	defer cl.Close()
	most := "1000"
	b.createTopic(t, "small", 1, 1, map[string]*string{"max.message.bytes": &most})
	own, err := kafka.New(minute(t), b.cfg, b.opts...)
	testutil.Must(t, err)
	defer own.Close(minute(t))
	tenure, err := own.Acquire(minute(t), b.topic()+"/0")
	testutil.Must(t, err)
	defer tenure.Release(minute(t))
	versions := []int16{2, 1}
	if cluster.OnKafka3() {
		versions = []int16{1}
	}
	for _, version := range versions {
		if !cluster.OnKafka3() {
			useTransactionVersion(t, cl, version)
		}
		f, err := kafka.NewFence(minute(t), own, kafka.FenceConfig{})
		testutil.Must(t, err)
		defer f.Close()
		w, err := f.TakeOver(minute(t), tenure)
		testutil.Must(t, err)
		for range 3 {
			v, err := w.Write(minute(t), &kgo.Record{Topic: "small", Value: make([]byte, 2000)})
			if v != fence.NotApplied || !errors.Is(err, kerr.MessageTooLarge) {
				t.Errorf("version %d: %v, %v", version, v, err)
			}
			if v, err = w.Write(minute(t), &kgo.Record{Topic: "small", Value: []byte("fits")}); v != fence.Accepted {
				t.Errorf("version %d: %v, %v", version, v, err)
			}
		}
	}
	if got := b.visible(t, "small", 0); got["fits"] != 3*len(versions) || len(got) != 1 {
		t.Errorf("in the log is %v", got)
	}
}
