//go:build linux

package sink_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sink"
)

// workerVariable carries a workerSpec to this test's own binary, which is then a worker and
// no test.
const workerVariable = "TENURE_SINK_WORKER"

type workerSpec struct {
	Brokers, Nodes []string
	Keyspace       string
	Kafka          kafka.Config
	Layout         layout
	CopyTo         string // if set, the process copies its topic there instead of running a sink
}

// layout is where the ledger of a Kafka partition is.
type layout string

const (
	together  layout = "together"  // in one partition of the table
	spread    layout = "spread"    // in one for each account
	journaled layout = "journal"   // as spread, through the journal
	migrating layout = "migrating" // from spread to journaled
	unfenced  layout = "unfenced"  // as together, by a plain consumer
)

func (s workerSpec) topic() string { return s.Kafka.Topics[0] }

func (s workerSpec) group() string {
	if s.Layout == unfenced {
		return s.Kafka.Group + "-plain"
	}
	return s.Kafka.Group
}

func (s workerSpec) brokers(l *line) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(s.Brokers...), kgo.DisableClientMetrics(), kgo.ClientID(cmp.Or(s.Kafka.Owner, "test"))}
	if l != nil {
		opts = append(opts, kgo.Dialer(l.DialContext))
	}
	return opts
}

func (s workerSpec) connect(ctx context.Context, l *line) (*gocql.Session, error) {
	cluster := gocql.NewCluster(s.Nodes...)
	cluster.ConnectTimeout, cluster.Logger = 5*time.Second, log.New(io.Discard, "", 0)
	cluster.Timeout = time.Minute // A schema change on a busy machine can outlast the default.
	if l != nil {
		cluster.Dialer, cluster.Timeout = l, 2*time.Second
	}
	return cassandra.Connect(ctx, cluster, cassandra.Config{Keyspace: s.Keyspace})
}

// place is the partition of the table that has what becomes of a payment.
func (s workerSpec) place(r *kgo.Record) string {
	if s.Layout != together && s.Layout != unfenced {
		return fmt.Sprintf("%d/%s", r.Partition, r.Key)
	}
	return strconv.Itoa(int(r.Partition))
}

// A workerLine is what a worker tells.
type workerLine struct{ Kind, Text string }

// serveAsWorker is what the process does: it keeps the ledger until its input ends.
func serveAsWorker(spec string) {
	var s workerSpec
	if err := json.Unmarshal([]byte(spec), &s); err != nil {
		panic(err)
	}
	tell := teller{child.NewTeller()}
	s.Kafka.Hooks = ownership.Hooks{tell}
	l := &line{}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			switch in.Text() {
			case "stop":
				l.stopAt(map[bool]byte{false: opBatch, true: opExecute}[s.Layout == unfenced])
			case "cut":
				l.cut(true)
			case "heal":
				l.stopAt(0)
				l.cut(false)
			}
		}
		cancel()
	}()
	for ctx.Err() == nil { // servers can be down when it starts
		if err := s.serve(ctx, l, tell); err != nil {
			tell.say("failed", err)
			time.Sleep(500 * time.Millisecond)
		}
	}
}

func (s workerSpec) serve(ctx context.Context, l *line, tell teller) error {
	if s.CopyTo != "" {
		return s.copy(ctx)
	}
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	db, err := s.connect(starting, l)
	if err != nil {
		return err
	}
	defer db.Close()
	if s.Layout == unfenced {
		return s.consume(ctx, db, l)
	}
	cfg := sink.Config{
		Kafka: s.Kafka, Client: s.brokers(l), Session: db,
		Table:     cassandra.FenceConfig{Keyspace: s.Keyspace, Table: "ledger", Hooks: ownership.Hooks{tell}},
		Partition: func(_ string, p int32) []any { return []any{strconv.Itoa(int(p))} },
	}
	if s.Layout != together && s.Layout != unfenced {
		cfg.Partition, cfg.Key = nil, func(r *kgo.Record) []any { return []any{s.place(r)} }
	}
	if s.Layout == journaled || s.Layout == migrating {
		cfg.Journal = cassandra.JournalConfig{Keyspace: s.Keyspace, AllowSingleReplica: cluster.OnOneNode(), Tables: []string{"ledger"}, Hooks: cfg.Table.Hooks}
	}
	if s.Layout == journaled {
		cfg.Table = cassandra.FenceConfig{}
	}
	return sink.RunStateful(ctx, cfg, func(ctx context.Context, st *sink.State) (sink.Apply, error) {
		book, err := s.read(st.Query(ctx, s.balances(), st.Key...))
		return func(r *kgo.Record) ([]cassandra.Statement, error) {
			var list []cassandra.Statement
			for _, e := range s.post(book, r) {
				list = append(list, cassandra.CQL(s.insert(), e...))
			}
			return list, nil
		}, err
	})
}

// The ledger has an entry for each payment, with the balance of its account after it, and a
// row for each account. So every payment shows whether each before it counted, and once.

func (s workerSpec) balances() string {
	return "SELECT entry, balance FROM " + s.Keyspace + ".ledger WHERE place = ? AND entry >= 'account/' AND entry < 'account0'"
}

func (s workerSpec) insert() string {
	return "INSERT INTO " + s.Keyspace + ".ledger (place, entry, amount, balance) VALUES (?, ?, ?, ?)"
}

// read returns the balances that are stored.
func (s workerSpec) read(q *gocql.Query) (map[string]int64, error) {
	book := map[string]int64{}
	var entry string
	var balance int64
	rows := q.Iter()
	for rows.Scan(&entry, &balance) {
		if entry != "" {
			book[entry] = balance
		}
	}
	return book, rows.Close()
}

// post returns the rows that a payment makes.
func (s workerSpec) post(book map[string]int64, r *kgo.Record) [][]any {
	amount, _ := strconv.ParseInt(string(r.Value), 10, 64)
	account := "account/" + string(r.Key)
	book[account] += amount
	return [][]any{{s.place(r), entryOf(r), amount, book[account]}, {s.place(r), account, nil, book[account]}}
}

func entryOf(r *kgo.Record) string { return fmt.Sprintf("entry/%08d", r.Offset) }

// consume is what one writes without a fence: a consumer group, and offsets that are
// committed when the records were worked on.
func (s workerSpec) consume(ctx context.Context, db *gocql.Session, l *line) error {
	books := map[int32]map[string]int64{}
	cl, err := kgo.NewClient(append(s.brokers(l), kgo.ConsumerGroup(s.group()), kgo.ConsumeTopics(s.topic()),
		kgo.SessionTimeout(s.Kafka.Timing.TTL), kgo.HeartbeatInterval(time.Second), kgo.BlockRebalanceOnPoll(), kgo.AutoCommitMarks(),
		kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, gone map[string][]int32) {
			_ = cl.CommitMarkedOffsets(ctx)
			clear(books)
		}),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { clear(books) }))...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	for ctx.Err() == nil {
		fetches := cl.PollRecords(ctx, 200)
		for _, r := range fetches.Records() {
			book := books[r.Partition]
			for book == nil && ctx.Err() == nil {
				if book, err = s.read(db.Query(s.balances(), s.place(r)).Consistency(gocql.Quorum)); err != nil {
					book = nil
				}
			}
			books[r.Partition] = book
			for _, e := range s.post(book, r) {
				for db.Query(s.insert(), e...).Consistency(gocql.Quorum).Exec() != nil && ctx.Err() == nil {
					time.Sleep(10 * time.Millisecond)
				}
			}
			cl.MarkCommitRecords(r)
		}
		cl.AllowRebalance()
	}
	return nil
}

// teller tells the parent what hooks hear.
type teller struct{ *child.Teller }

func (t teller) say(kind string, err error) { t.Say(workerLine{kind, fmt.Sprint(err)}) }

func (t teller) OnTransition(tr ownership.Transition) {
	t.say(tr.To.String(), fmt.Errorf("%s: %w", tr.Tenure.Resource(), tr.Cause))
}

func (t teller) OnTrouble(e ownership.TroubleEvent) { t.say("trouble", e.Err) }

func (t teller) OnVerdict(e fence.VerdictEvent) {
	switch {
	case errors.Is(e.Err, fence.ErrStale):
		t.say("stale", e.Err)
	case e.Verdict != fence.Accepted:
		t.say(e.Verdict.String(), e.Err)
	}
}
