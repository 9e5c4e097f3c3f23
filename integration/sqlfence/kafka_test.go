//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const consumerVariable = "TENURE_TEST_SQL_CONSUMER"

type consumerSpec struct {
	Database location
	Brokers  []string
	Topic    string
	Unfenced bool
	Copy     bool // It writes with COPY, and sends Signal in the middle of one.
	// Signal is what the consumer sends itself inside its third transaction, or 0.
	Signal syscall.Signal
}

func (s consumerSpec) config() sqlsink.Config {
	return sqlsink.Config{
		Kafka:  kafka.Config{Group: s.Topic, Topics: []string{s.Topic}, Owner: "consumer", Timing: ownership.Timing{TTL: 6 * time.Second}, AllowShortSession: true, AllowSingleReplica: cluster.OnOneNode()},
		Client: []kgo.Opt{kgo.SeedBrokers(s.Brokers...)},
	}
}

// insert appends the records to a table without a unique key, so a repeat shows. Their values are numbers.
func insert(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	var rows []string
	for _, r := range records {
		rows = append(rows, fmt.Sprintf("('%s')", r.Value))
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO effects (effect) VALUES "+strings.Join(rows, ", "))
	return err
}

func runConsumer(text string) {
	var spec consumerSpec
	check(json.Unmarshal([]byte(text), &spec))
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	db, cfg := spec.Database.open(), spec.config()
	var batches atomic.Int32
	signal := func() {
		if batches.Add(1) == 3 && spec.Signal != 0 {
			for copies := 0; spec.Copy && copies == 0; {
				check(db.QueryRow(countCopies).Scan(&copies))
			}
			fmt.Println("signal")
			check(syscall.Kill(os.Getpid(), spec.Signal))
			time.Sleep(time.Second) // the signal is asynchronous
		}
	}
	apply := func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		defer signal()
		return insert(ctx, tx, records)
	}
	if spec.Copy {
		apply = copyRecords(signal)
	}
	if spec.Unfenced {
		runUnfenced(ctx, db, cfg, apply)
		return
	}
	var err error
	cfg.Fence, err = sqlfence.New(ctx, db, sqlfence.Config{Dialect: spec.Database.Dialect})
	check(err)
	check(sqlsink.Run(ctx, cfg, apply))
}

// runUnfenced commits a plain transaction and then the group's offset.
func runUnfenced(ctx context.Context, db *sql.DB, cfg sqlsink.Config, apply sqlsink.Apply) {
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg.Kafka, Work: func(ctx context.Context, p *kafka.Partition) error {
		for {
			records, err := p.Next(ctx)
			if err != nil {
				return err
			}
			tx, err := db.Begin()
			check(err)
			check(errors.Join(apply(context.Background(), tx, records), tx.Commit()))
			if _, err := p.Commit(ctx, records[len(records)-1]); err != nil {
				return err
			}
		}
	}}, cfg.Client...)
	check(err)
	<-ctx.Done()
	_ = w.Close(context.Background())
}

// pipeline is a topic that is consumed into a database.
type pipeline struct {
	*database
	spec  consumerSpec
	admin *kadm.Client
	sent  int64
}

func newPipeline(d *database, partitions int32) *pipeline {
	p := &pipeline{database: d, spec: consumerSpec{Database: d.location, Topic: newName(), Brokers: cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(d.TB).Addresses()}}
	cfg := p.spec.config()
	var err error
	p.admin, err = kadm.NewOptClient(cfg.Client...)
	testutil.Must(d.TB, err)
	d.Cleanup(p.admin.Close)
	p.createTopic(partitions)
	return p
}

func (p *pipeline) createTopic(partitions int32) {
	_, err := p.admin.CreateTopic(p.Context(), partitions, -1, nil, p.spec.Topic)
	testutil.Must(p.TB, err)
}

func (p *pipeline) send(n int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.spec.Brokers...), kgo.DefaultProduceTopic(p.spec.Topic), kgo.UnknownTopicRetries(30))
	testutil.Must(p.TB, err)
	defer client.Close()
	var records []*kgo.Record
	for range n {
		p.sent++
		records = append(records, kgo.KeyStringRecord(fmt.Sprint(p.sent), fmt.Sprint(p.sent)))
	}
	testutil.Must(p.TB, client.ProduceSync(p.Context(), records...).FirstErr())
}

// awaitStored waits for n distinct records and returns the number of repeats. It ends a test that has failed meanwhile.
func (p *pipeline) awaitStored(n int64) (repeats int64) {
	p.Helper()
	testutil.Await(p.TB, patience, func() error {
		if p.Failed() {
			p.FailNow()
		}
		var rows, distinct int64
		err := p.db.QueryRow("SELECT count(*), count(DISTINCT effect) FROM effects").Scan(&rows, &distinct)
		if repeats = rows - distinct; distinct != n {
			return fmt.Errorf("%d of %d records stored: %v", distinct, n, err)
		}
		return nil
	})
	return repeats
}

// start starts a consumer, and waits until it has sent itself the signal, if any.
func (p *pipeline) start(signal syscall.Signal) *child.Process {
	p.spec.Signal = signal
	var signalled atomic.Bool
	process := child.Start(p.TB, "consumer", consumerVariable, p.spec, func([]byte) { signalled.Store(true) })
	testutil.Await(p.TB, patience, func() error {
		if signal != 0 && !signalled.Load() {
			return fmt.Errorf("no %v", signal)
		}
		return nil
	})
	return process
}

func TestKafkaExactlyOnce(t *testing.T) {
	onEach(t, servers, func(t *testing.T, d *database) {
		p := newPipeline(d, 4)
		var frozen []*child.Process
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGKILL} {
			p.send(3000)
			if process := p.start(signal); signal == syscall.SIGSTOP {
				frozen = append(frozen, process)
			}
		}
		for _, process := range frozen {
			process.Thaw()
		}
		p.awaitStored(p.sent)
		p.send(4000)
		testutil.Must(t, d.server.Node(0).Kill())
		p.send(4000)
		testutil.Await(t, patience, func() error { return d.server.Heal(t.Context()) }) // PostgreSQL starts only after its old backends have exited
		p.awaitStored(20_000)
		for _, process := range frozen {
			process.Leave()
		}
		if repeats := p.awaitStored(20_000); repeats != 0 {
			t.Errorf("%d records were repeated", repeats)
		}
	})
}

func TestKafkaUnfencedRepeatsRecords(t *testing.T) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.PostgreSQL), 4)
	p.spec.Unfenced = true
	p.send(3000)
	frozen := p.start(syscall.SIGSTOP)
	p.start(0)
	p.awaitStored(3000)
	frozen.Thaw()
	testutil.Await(t, patience, func() error {
		if p.awaitStored(3000) == 0 {
			return errors.New("the late transaction did no damage")
		}
		return nil
	})
	testutil.Figure(t, "%d of 3000 records repeated", p.awaitStored(3000))
}

func TestKafkaRecreatedTopicBlocksUntilAccepted(t *testing.T) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.SQLite), 1)
	var asked atomic.Int32
	cfg := p.spec.config()
	cfg.Fence, cfg.Accept = p.fence(sqlfence.Config{}), func(c sqlsink.Change) bool {
		if rows := p.number("SELECT count(*) FROM effects"); c.Kind != sqlsink.Recreated || c.Stored != 50 || c.Next != 0 || rows != 50 {
			t.Errorf("change %+v with %d rows stored", c, rows)
		}
		return asked.Add(1) > 1
	}
	p.send(50)
	var running sync.WaitGroup
	running.Go(func() {
		if err := sqlsink.Run(t.Context(), cfg, insert); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	p.awaitStored(50)
	cluster.DeleteTopic(t, p.spec.Topic, cfg.Client...)
	p.createTopic(1)
	testutil.Await(t, patience, func() error {
		if asked.Load() < 2 {
			return errors.New("no change was reported")
		}
		return nil
	})
	p.send(80)
	if repeats := p.awaitStored(130); repeats != 0 {
		t.Errorf("%d records were repeated", repeats)
	}
}

// The group's offset is 9 and the log ends at 6. It grows to 12 in the same epoch, so only the stored block shows the change.
func TestKafkaBlockOutlastsRegrowth(t *testing.T) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.SQLite), 1)
	p.send(6)
	var offsets kadm.Offsets
	offsets.AddOffset(p.spec.Topic, 0, 9, -1)
	testutil.Await(t, patience, func() error { return p.admin.CommitAllOffsets(t.Context(), p.spec.Topic, offsets) })
	var accept atomic.Bool
	startBlocked := func() (stop func()) {
		var asked atomic.Bool
		cfg := p.spec.config()
		cfg.Fence = p.fence(sqlfence.Config{})
		cfg.Accept = func(c sqlsink.Change) bool {
			if want := (sqlsink.Change{Kind: sqlsink.Truncated, Topic: p.spec.Topic, Stored: 9, Next: 6}); c != want {
				t.Errorf("change %+v, want %+v", c, want)
			}
			asked.Store(true)
			return accept.Load()
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := sqlsink.Run(ctx, cfg, insert); err != nil {
				t.Log(err)
			}
		})
		t.Cleanup(running.Wait)
		testutil.Await(t, patience, func() error {
			if rows := p.number("SELECT count(*) FROM effects"); rows > 0 {
				t.Fatalf("%d records were stored without Accept", rows)
			}
			if !asked.Load() {
				return errors.New("no change was reported")
			}
			return nil
		})
		return func() { cancel(); running.Wait() }
	}
	stop := startBlocked()
	p.send(6)
	stop()
	startBlocked()
	accept.Store(true)
	if repeats := p.awaitStored(6); repeats != 0 {
		t.Errorf("%d records were repeated", repeats)
	}
}
