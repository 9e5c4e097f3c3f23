//go:build linux

package sqlfence_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// runningSink is a sink in this process, and what it has reported.
type runningSink struct {
	stop   func()
	lag    atomic.Int64
	claims atomic.Int64

	mu      sync.Mutex
	trouble []error
}

func (s *runningSink) OnLag(e ownership.LagEvent) { s.lag.Store(e.Lag) }

func (s *runningSink) OnClaim(ownership.ClaimEvent) { s.claims.Add(1) }

func (s *runningSink) OnTrouble(e ownership.TroubleEvent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trouble = append(s.trouble, e.Err)
}

func (s *runningSink) count(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(fmt.Sprint(s.trouble), text)
}

func (p *pipeline) runSink(cfg sqlsink.Config, apply sqlsink.Apply) *runningSink {
	s := new(runningSink)
	defaults := p.spec.config()
	defaults.Kafka.Timing = cmp.Or(cfg.Kafka.Timing, defaults.Kafka.Timing)
	defaults.Kafka.Group = cmp.Or(cfg.Kafka.Group, defaults.Kafka.Group)
	cfg.Kafka = defaults.Kafka
	cfg.Kafka.Hooks = ownership.Hooks{s}
	cfg.Client = append(defaults.Client, cfg.Client...)
	cfg.Fence = p.fence(sqlfence.Config{})
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := sqlsink.Run(ctx, cfg, apply); err != nil {
			p.Log(err)
		}
	})
	s.stop = func() { cancel(); running.Wait() }
	p.Cleanup(func() {
		s.stop()
		if p.Failed() {
			p.Logf("%.3000s", fmt.Sprint(s.trouble))
		}
	})
	return s
}

func (p *pipeline) sendValues(values ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.spec.Brokers...), kgo.DefaultProduceTopic(p.spec.Topic), kgo.UnknownTopicRetries(30))
	testutil.Must(p.TB, err)
	defer client.Close()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, kgo.StringRecord(value))
	}
	testutil.Must(p.TB, client.ProduceSync(p.Context(), records...).FirstErr())
}

func (p *pipeline) awaitNumber(query string, want int64) {
	p.Helper()
	testutil.Await(p.TB, patience, func() error {
		if got := p.number(query); got != want {
			return fmt.Errorf("%s: %d, want %d", query, got, want)
		}
		return nil
	})
}

func (p *pipeline) awaitReports(s *runningSink, text string, n int) {
	p.Helper()
	testutil.Await(p.TB, patience, func() error {
		if got := s.count(text); got < n {
			return fmt.Errorf("%d reports of %q, want %d", got, text, n)
		}
		return nil
	})
}

func onEachSinkDriver(t *testing.T, test func(*testing.T, *database)) {
	onEachServerDriver(t, test)
	onEach(t, []sqlfence.Dialect{sqlfence.SQLite}, test)
}

// Each record increments one of 200 shared rows, in the order of the log, so large batches always deadlock.
func TestSinkFinishesDespiteDeadlocks(t *testing.T) {
	for _, sinks := range []int{1, 4} {
		t.Run(fmt.Sprint(sinks, " sinks"), func(t *testing.T) {
			if sinks > 1 {
				cluster.FullOnly(t)
			}
			t.Parallel()
			onEach(t, servers, func(t *testing.T, d *database) { testDeadlocks(t, d, sinks) })
		})
	}
}

func testDeadlocks(t *testing.T, d *database, sinks int) {
	const records, rows = 8000, 200
	p := newPipeline(d, 8)
	for id := 2; id < rows; id++ {
		d.run(fmt.Sprintf("INSERT INTO counters VALUES (%d, 0)", id))
	}
	p.send(records)
	began := sync.OnceValue(time.Now)
	var failures atomic.Int32
	for range sinks {
		p.runSink(sqlsink.Config{}, func(ctx context.Context, tx *sql.Tx, batch []*kgo.Record) error {
			began()
			for _, r := range batch {
				row := rand.New(rand.NewPCG(uint64(r.Partition), uint64(r.Offset))).IntN(rows)
				if _, err := tx.ExecContext(ctx, fmt.Sprint("UPDATE counters SET n = n + 1 WHERE id = ", row)); err != nil {
					failures.Add(1)
					return err
				}
			}
			return nil
		})
	}
	// The time depends on the machine's load, so the test limits the deadlocks instead. Each costs PostgreSQL a second.
	const applied, step, maxDeadlocks = "SELECT sum(n) FROM counters", 1000, 40
	for least := int64(step); least <= records; least += step {
		testutil.Until(t, patience, fmt.Sprint(least, " records"), func() bool { return p.number(applied) >= least })
		if n := failures.Load(); n > maxDeadlocks && d.Dialect == sqlfence.PostgreSQL {
			t.Fatalf("%d batches failed before record %d, want at most %d", n, least, maxDeadlocks)
		}
	}
	p.awaitNumber(applied, records)
	testutil.Figure(t, "%d records in %v, after %d failed batches", records, time.Since(began()).Round(100*time.Millisecond), failures.Load())
}

// sliceError cannot be compared, like the errors of common validation packages.
type sliceError []string

func (sliceError) Error() string { return "invalid fields" }

// applyByName inserts a number, or fails in the way that the record names.
func (d *database) applyByName(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	for _, r := range records {
		var err error
		switch value := string(r.Value); value {
		case "duplicate":
			err = d.exec("INSERT INTO counters VALUES (?, 0)", 0)(ctx, tx)
		case "wrong type":
			err = d.exec("INSERT INTO strict_values VALUES (?, 1)", "oops")(ctx, tx)
		case "null":
			err = d.exec("INSERT INTO strict_values VALUES (?, ?)", r.Offset, nil)(ctx, tx)
		case "check":
			err = d.exec("INSERT INTO strict_values VALUES (?, ?)", r.Offset, -1)(ctx, tx)
		case "panic":
			panic("bad record")
		case "slice":
			err = sliceError{"a"}
		default:
			_, err = strconv.Atoi(value)
			err = errors.Join(err, d.exec("INSERT INTO effects (effect) VALUES (?)", value)(ctx, tx))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *database) deadLetter(ctx context.Context, tx *sql.Tx, r *kgo.Record, _ error) error {
	return d.exec("INSERT INTO effects (place, effect) VALUES ('dead', ?)", fmt.Sprint("offset ", r.Offset))(ctx, tx)
}

func TestSinkRejectsBadRecords(t *testing.T) {
	t.Parallel()
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		p := newPipeline(d, 1)
		d.run("CREATE TABLE strict_values (id integer PRIMARY KEY, n int NOT NULL CHECK (n > 0))")
		bad := []string{"duplicate", "wrong type", "null", "check", "panic", "slice", "oops"}
		var values []string
		for i := range 20 * len(bad) {
			values = append(values, fmt.Sprint(i))
			if i%20 == 7 {
				values = append(values, bad[i/20])
			}
		}
		p.sendValues(values...)
		reject := func(ctx context.Context, tx *sql.Tx, r *kgo.Record, err error) error {
			if !slices.Contains(bad, string(r.Value)) {
				t.Errorf("the valid record %q was rejected: %v", r.Value, err)
			}
			return d.deadLetter(ctx, tx, r, err)
		}
		s := p.runSink(sqlsink.Config{Reject: reject, MaxConsecutiveRejections: 1}, d.applyByName)
		if repeats := p.awaitStored(int64(len(values))); repeats != 0 {
			t.Errorf("%d records were repeated", repeats)
		}
		p.awaitNumber("SELECT count(*) FROM effects WHERE place = 'dead'", int64(len(bad)))
		p.awaitReports(s, "rejected: record at offset", len(bad))
	})
}

func TestSinkDoesNotRejectForTheDeployment(t *testing.T) {
	t.Parallel()
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		p := newPipeline(d, 1)
		faults := []sqlfence.Func{
			d.exec("INSERT INTO missing VALUES (1)"),
			d.exec("INSERT INTO effects (missing) VALUES (1)"),
			d.exec("INSRT INTO effects"),
			d.exec("INSERT INTO counters VALUES (?, ?)", 5),
			d.exec("INSERT INTO counters VALUES (?, ?)", 5, make(chan int)),
			func(ctx context.Context, tx *sql.Tx) error {
				return fmt.Errorf("inserting: %v", d.exec("INSERT INTO missing VALUES (1)")(ctx, tx))
			},
			func(context.Context, *sql.Tx) error { return sqlsink.ErrRetry },
		}
		// Each fault fails its record until that record has been tried alone.
		var mu sync.Mutex
		triedAlone := map[int64]bool{}
		cfg := sqlsink.Config{Reject: func(_ context.Context, _ *sql.Tx, r *kgo.Record, err error) error {
			t.Errorf("fault %d was rejected: %v", r.Offset, err)
			return nil
		}}
		p.send(len(faults))
		s := p.runSink(cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			mu.Lock()
			defer mu.Unlock()
			for _, r := range records {
				if !triedAlone[r.Offset] {
					triedAlone[r.Offset] = len(records) == 1
					return faults[r.Offset](ctx, tx)
				}
			}
			return insert(ctx, tx, records)
		})
		p.awaitStored(int64(len(faults)))
		p.awaitReports(s, "applying the record at offset", len(faults))
	})
}

func TestSinkBlocksAtTheRejectionLimit(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	p := newPipeline(d, 1)
	d.run("CREATE TABLE parents (id text PRIMARY KEY)", "INSERT INTO parents VALUES ('1'), ('5'), ('offset 1'), ('offset 2')",
		"ALTER TABLE effects ADD FOREIGN KEY (effect) REFERENCES parents DEFERRABLE INITIALLY DEFERRED")
	p.send(5)
	cfg := sqlsink.Config{Reject: d.deadLetter, MaxConsecutiveRejections: 2}
	for range 2 { // the count survives a restart
		s := p.runSink(cfg, insert)
		p.awaitReports(s, sqlsink.ErrTooManyRejections.Error(), 2)
		testutil.Until(t, patience, "the sink reports a lag of 2", func() bool { return s.lag.Load() == 2 })
		if rows := p.number("SELECT count(*) FROM effects"); rows != 3 {
			t.Errorf("%d rows, want 3", rows)
		}
		s.stop()
	}
	d.run("INSERT INTO parents VALUES ('4')")
	p.runSink(cfg, insert)
	p.awaitStored(5)
}

// No single record is at fault when a statement has too many parameters.
func TestSinkShrinksBatchThatFailsAsAWhole(t *testing.T) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.SQLite), 1)
	p.send(2000)
	var largest atomic.Int64
	cfg := sqlsink.Config{MaxBatch: 40, Reject: func(_ context.Context, _ *sql.Tx, _ *kgo.Record, err error) error {
		t.Errorf("rejected: %v", err)
		return nil
	}}
	s := p.runSink(cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		largest.Store(max(largest.Load(), int64(len(records))))
		if len(records) > 30 {
			return errors.New("too many parameters")
		}
		return insert(ctx, tx, records)
	})
	if repeats := p.awaitStored(2000); repeats != 0 || largest.Load() <= 30 || largest.Load() > 40 {
		t.Errorf("%d repeats, and a batch of %d records", repeats, largest.Load())
	}
	if n := s.count("too many parameters"); n == 0 || n > 10 {
		t.Errorf("%d reports of failed batches, want a few", n)
	}
}

func TestSinkStartOffset(t *testing.T) {
	t.Parallel()
	atEnd := sqlsink.Config{Client: []kgo.Opt{kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd())}}
	t.Run("new sink", func(t *testing.T) { testStartOffset(t, atEnd, atEnd, 0) })
	t.Run("option added later", func(t *testing.T) { testStartOffset(t, sqlsink.Config{}, atEnd, 1) })
}

// testStartOffset runs a sink twice, and adds a partition in between. No record after the first start may be skipped.
func testStartOffset(t *testing.T, first, second sqlsink.Config, wantOld int64) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.SQLite), 1)
	p.sendValues("old")
	s := p.runSink(first, insert)
	p.awaitNumber("SELECT count(*) FROM tenure_fence WHERE length(checkpoint) > 0", 1)
	p.send(1)
	p.awaitNumber("SELECT count(*) FROM effects WHERE effect = '1'", 1)
	s.stop()
	_, err := p.admin.CreatePartitions(t.Context(), 1, p.spec.Topic)
	testutil.Must(t, err)
	testutil.Await(t, patience, func() error {
		p.send(20)
		ends, err := p.admin.ListEndOffsets(t.Context(), p.spec.Topic)
		if added, _ := ends.Lookup(p.spec.Topic, 1); err == nil && added.Offset <= 0 {
			return errors.New("the added partition has no record")
		}
		return err
	})
	p.runSink(second, insert)
	p.awaitStored(p.sent + wantOld)
	p.awaitNumber("SELECT count(*) FROM effects WHERE effect = 'old'", wantOld)
}

func TestSlowApplyGetsSmallBatches(t *testing.T) {
	t.Parallel()
	onEach(t, []sqlfence.Dialect{sqlfence.SQLite}, func(t *testing.T, d *database) {
		p := newPipeline(d, 1)
		p.send(3000)
		var applied atomic.Int64
		p.runSink(sqlsink.Config{}, func(_ context.Context, _ *sql.Tx, records []*kgo.Record) error {
			if len(records) > 150 {
				t.Errorf("a batch has %d records", len(records))
			}
			time.Sleep(time.Duration(len(records)) * 20 * time.Millisecond)
			applied.Add(int64(len(records)))
			return nil
		})
		testutil.Until(t, patience, "several batches are applied", func() bool { return applied.Load() > 200 })
	})
}

func TestWaitForAConnectionMovesNoPartition(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	const partitions = 24
	p := newPipeline(newDatabase(t, sqlfence.PostgreSQL), partitions)
	var applied atomic.Int64
	apply := func(_ context.Context, _ *sql.Tx, records []*kgo.Record) error {
		time.Sleep(time.Duration(len(records)) * 20 * time.Millisecond)
		applied.Add(int64(len(records)))
		return nil
	}
	start := func() *runningSink {
		member := *p
		member.database = p.with(t, func(*location) {})
		member.db.SetMaxOpenConns(1)
		return member.runSink(sqlsink.Config{Kafka: kafka.Config{Timing: ownership.Timing{TTL: time.Minute}}}, apply)
	}
	a := start()
	b := start()
	testutil.Until(t, patience, "both sinks have their share", func() bool {
		return min(a.claims.Load(), b.claims.Load()) >= partitions/2
	})
	claims := a.claims.Load() + b.claims.Load()
	p.send(10_000)
	testutil.Until(t, patience, "a part of the backlog is applied", func() bool { return applied.Load() > 2500 })
	if moves := a.claims.Load() + b.claims.Load() - claims; moves > 0 {
		t.Errorf("%d partitions have moved", moves)
	}
}
