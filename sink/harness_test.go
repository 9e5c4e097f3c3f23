package sink_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sink"
)

// world is a Kafka and a Cassandra in a bubble of testing/synctest, where waiting costs
// nothing. Its workers keep a ledger: an entry for each payment, and the balance of each
// account, which they remember. So an effect that is missing shows, and one that came twice.
type world struct {
	t     *testing.T
	net   kfake.VirtualNetwork
	kafka *kfake.Cluster
	cql   *cqlfake.Cluster
	db    *gocql.Session
	cfg   sink.Config
	admin *kadm.Client
	sent  map[string]int // amounts by "place entry", and the balances that they come to
	log   []*kgo.Record
	keyed bool
}

const (
	topic    = "payments"
	accounts = 3 // of each partition
)

// A layout is a way to store a sink's positions.
type layout struct {
	name           string
	keyed, journal bool
}

var (
	colocatedLayout    = layout{name: "colocated"}
	keyedLayout        = layout{name: "keyed", keyed: true}
	journalLayout      = layout{name: "journal", journal: true}
	journalByKeyLayout = layout{name: "journal by key", keyed: true, journal: true}
)

func layouts(t *testing.T, test func(w *world)) {
	inLayouts(t, test, colocatedLayout, keyedLayout, journalLayout, journalByKeyLayout)
}

func tableLayouts(t *testing.T, test func(w *world)) {
	inLayouts(t, test, colocatedLayout, keyedLayout)
}

// inLayouts runs a test in each layout. With -short it runs only one, which depends on the test's name.
func inLayouts(t *testing.T, test func(w *world), all ...layout) {
	sample := all[crc32.ChecksumIEEE([]byte(t.Name()))%uint32(len(all))]
	for _, l := range all {
		t.Run(l.name, func(t *testing.T) {
			if l != sample {
				testutil.SkipIfShort(t)
			}
			inWorld(t, l.keyed, func(w *world) {
				if l.journal {
					onlyJournal(&w.cfg)
				}
				test(w)
			})
		})
	}
}

func inWorld(t *testing.T, keyed bool, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, keyed: keyed, sent: map[string]int{}}
		testutil.Linger(t)
		w.kafka = must(kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9001), kfake.ListenFn(w.net.Listen), kfake.SeedTopics(2, topic)))
		t.Cleanup(w.kafka.Close)
		w.cql = must(cqlfake.New(cqlfake.Options{}))
		t.Cleanup(w.cql.Close)
		cluster := w.cql.ClusterConfig()
		cluster.Logger, cluster.NumConns = log.New(io.Discard, "", 0), 1
		connect := func() *gocql.Session {
			db := must(cassandra.Connect(w.ctx(), cluster, cassandra.Config{Keyspace: "app"}))
			t.Cleanup(db.Close)
			return db
		}
		w.db = connect()
		time.Sleep(time.Second)
		for _, text := range []string{
			"CREATE KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}",
			"CREATE TABLE app.ledger (place text, entry text, amount int, PRIMARY KEY (place, entry))",
			cassandra.AddColumns("app", "ledger"), sink.AddColumns("app", "ledger"), sink.CreateOffsetTable("app"), cassandra.CreateJournalTable("app"),
		} {
			w.exec(text)
		}
		w.cfg = sink.Config{
			Kafka:   kafka.Config{Group: "ledger", Topics: []string{topic}, Replicas: 1, AllowSingleReplica: true, AllowShortSession: true},
			Client:  []kgo.Opt{kgo.SeedBrokers(w.kafka.ListenAddrs()...), kgo.Dialer(w.net.DialContext), kgo.FetchMaxWait(5 * time.Second), kgo.DisableClientMetrics()},
			Session: connect(), // what is cut off there is not the test's own
			Table:   cassandra.FenceConfig{Keyspace: "app", Table: "ledger", AllowSingleReplica: true},
		}
		if keyed {
			w.cfg.Key = func(r *kgo.Record) []any { return []any{w.place(r)} }
		} else {
			w.cfg.Partition = func(_ string, p int32) []any { return []any{fmt.Sprint("p", p)} }
		}
		if err := kafka.CreateClaimsTopic(w.ctx(), w.cfg.Kafka, w.cfg.Client...); err != nil {
			t.Fatal(err)
		}
		cl := must(kgo.NewClient(append(w.cfg.Client, kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
		t.Cleanup(cl.Close)
		w.admin = kadm.NewClient(cl)
		test(w)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *world) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	w.t.Cleanup(cancel)
	return ctx
}

func (w *world) exec(text string, args ...any) {
	w.t.Helper()
	if err := w.db.Query(text, args...).Exec(); err != nil {
		w.t.Fatalf("%s: %v", text, err)
	}
}

// place is the partition of the table that has the effects of a payment.
func (w *world) place(r *kgo.Record) string {
	if w.keyed {
		return fmt.Sprint("p", r.Partition, " ", string(r.Key))
	}
	return fmt.Sprint("p", r.Partition)
}

// pay sends n payments to each partition, of 1, 2, 3 …
func (w *world) pay(n int) {
	w.t.Helper()
	var records []*kgo.Record
	for p := range int32(2) {
		for i := range n {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Key: fmt.Append(nil, "a", i%accounts), Value: fmt.Append(nil, i+1)})
		}
	}
	w.send(records...)
	w.owe(records...)
}

func (w *world) send(records ...*kgo.Record) {
	w.t.Helper()
	if err := w.cl().ProduceSync(w.ctx(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) cl() *kgo.Client {
	cl := must(kgo.NewClient(append(w.cfg.Client, kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	w.t.Cleanup(cl.Close)
	return cl
}

// owe adds payments to the expected ledger.
func (w *world) owe(records ...*kgo.Record) {
	for _, r := range records {
		w.log = append(w.log, r)
		w.sent[w.place(r)+" "+entryOf(r)] = amountOf(r)
		w.sent[w.place(r)+" balance "+string(r.Key)] += amountOf(r)
	}
}

func entryOf(r *kgo.Record) string { return fmt.Sprint("entry ", r.Offset) }

func amountOf(r *kgo.Record) (n int) {
	_, _ = fmt.Sscan(string(r.Value), &n)
	return n
}

// ledger is what the table has.
func (w *world) ledger() map[string]int {
	w.t.Helper()
	found := map[string]int{}
	var place string
	var entry *string
	var amount int
	rows := w.db.Query("SELECT place, entry, amount FROM app.ledger").Iter()
	for rows.Scan(&place, &entry, &amount) {
		if entry != nil {
			found[place+" "+*entry] = amount
		}
	}
	if err := rows.Close(); err != nil {
		w.t.Fatal(err)
	}
	return found
}

// settled waits until the ledger is what was sent, and looks that it stays so.
func (w *world) settled() {
	w.t.Helper()
	for range 1500 {
		if maps.Equal(w.ledger(), w.sent) {
			time.Sleep(2 * time.Second)
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if got := w.ledger(); !maps.Equal(got, w.sent) {
		w.t.Errorf("the ledger is not what was sent; %s", difference(got, w.sent))
	}
}

func difference(got, want map[string]int) string {
	var list []string
	for k, v := range want {
		if g, ok := got[k]; !ok || g != v {
			list = append(list, fmt.Sprintf("%s: %d instead of %d", k, g, v))
		}
	}
	for k, v := range got {
		if _, ok := want[k]; !ok {
			list = append(list, fmt.Sprintf("%s: %d too many", k, v))
		}
	}
	slices.Sort(list)
	return strings.Join(list, "\n")
}

// worker is one process.
type worker struct {
	w    *world
	name string
	stop context.CancelFunc
	done chan error

	mu       sync.Mutex
	trouble  []error
	verdicts map[fence.Verdict]int
	stale    int // refusals for a higher token
}

// start starts a process that keeps the ledger.
func (w *world) start(name string, change ...func(*sink.Config)) *worker {
	return w.run(name, w.load, change...)
}

func (w *world) run(name string, load sink.Load, change ...func(*sink.Config)) *worker {
	x := &worker{w: w, name: name, done: make(chan error, 1), verdicts: map[fence.Verdict]int{}}
	cfg := w.cfg
	cfg.Kafka.Owner, cfg.Client = name, append(slices.Clip(cfg.Client), kgo.ClientID(name))
	cfg.Kafka.Hooks, cfg.Table.Hooks = ownership.Hooks{x}, ownership.Hooks{x}
	for _, f := range change {
		f(&cfg)
	}
	ctx, stop := context.WithCancel(w.ctx())
	x.stop = stop
	go func() { x.done <- sink.RunStateful(ctx, cfg, load) }()
	w.t.Cleanup(func() {
		x.end()
		if w.t.Failed() {
			w.t.Log(name, x.verdicts, errors.Join(x.trouble[:min(len(x.trouble), 5)]...))
		}
	})
	return x
}

// end ends the process in order.
func (x *worker) end() {
	x.stop()
	if err := <-x.done; err != nil {
		x.w.t.Errorf("%s: %v", x.name, err)
	}
	x.done <- nil
}

func (x *worker) OnTrouble(e ownership.TroubleEvent) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.trouble = append(x.trouble, e.Err)
}

func (x *worker) OnVerdict(e fence.VerdictEvent) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.verdicts[e.Verdict]++
	if errors.Is(e.Err, fence.ErrStale) {
		x.stale++
	}
}

func (x *worker) isStale() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.stale > 0
}

// hears waits for an error of a type.
func hears[E error](x *worker) (found E) {
	x.w.t.Helper()
	for range 150 {
		x.mu.Lock()
		for _, err := range x.trouble {
			if errors.As(err, &found) {
				x.mu.Unlock()
				return found
			}
		}
		x.mu.Unlock()
		time.Sleep(time.Second)
	}
	x.w.t.Fatalf("%s has not heard of a %T", x.name, found)
	return found
}

// load reads the balances.
func (w *world) load(ctx context.Context, s *sink.State) (sink.Apply, error) {
	balances := map[string]int{}
	var entry *string
	var amount int
	rows := s.Query(ctx, "SELECT entry, amount FROM ledger WHERE place = ?", s.Key...).Iter()
	for rows.Scan(&entry, &amount) {
		if entry != nil && strings.HasPrefix(*entry, "balance ") {
			balances[*entry] = amount
		}
	}
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		account := "balance " + string(r.Key)
		balances[account] += amountOf(r)
		return []cassandra.Statement{
			cassandra.CQL("INSERT INTO app.ledger (place, entry, amount) VALUES (?, ?, ?)", w.place(r), entryOf(r), amountOf(r)),
			cassandra.CQL("UPDATE app.ledger SET amount = ? WHERE place = ? AND entry = ?", balances[account], w.place(r), account),
		}, nil
	}, rows.Close()
}

// poisoned is load, with other effects for records that say "poison".
func (w *world) poisoned(effects sink.Apply) sink.Load {
	return func(ctx context.Context, s *sink.State) (sink.Apply, error) {
		apply, err := w.load(ctx, s)
		return func(r *kgo.Record) ([]cassandra.Statement, error) {
			if string(r.Value) == "poison" {
				return effects(r)
			}
			return apply(r)
		}, err
	}
}

// until waits for a condition.
func (w *world) until(what string, cond func() bool) {
	w.t.Helper()
	testutil.Until(w.t, 150*time.Second, what, cond)
}

// offset is the stored one of a Kafka partition.
func (w *world) offset(partition int32) (next int64) {
	w.t.Helper()
	if w.cfg.Journal.Keyspace != "" {
		must(fmt.Sscanf(w.checkpoint(partition), "sink/1 offset %d", &next))
		return next
	}
	q := w.db.Query("SELECT source_offset FROM app.ledger WHERE place = ? LIMIT 1", fmt.Sprint("p", partition))
	if w.keyed {
		q = w.db.Query("SELECT source_offset FROM app.tenure_offset WHERE target = 'ledger' AND topic = ? AND part = ? LIMIT 1", topic, partition)
	}
	if err := q.Scan(&next); err != nil {
		w.t.Fatal(err)
	}
	return next
}

// putOut removes a process from the group, in its name, while it lives.
func (w *world) putOut(name string) {
	w.t.Helper()
	groups, err := w.admin.DescribeGroups(w.ctx(), w.cfg.Kafka.Group)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, m := range groups[w.cfg.Kafka.Group].Members {
		if m.ClientID == name {
			req := kmsg.NewPtrLeaveGroupRequest()
			req.Group = w.cfg.Kafka.Group
			one := kmsg.NewLeaveGroupRequestMember()
			one.MemberID = m.MemberID
			req.Members = append(req.Members, one)
			if _, err := req.RequestWith(w.ctx(), w.cl()); err != nil {
				w.t.Fatal(err)
			}
			return
		}
	}
	w.t.Fatalf("the group has no member %s", name)
}
