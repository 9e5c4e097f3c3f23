//go:build linux

package sqlfence_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const (
	benchPartitions = 4
	largestBatch    = 10_000
)

// BenchmarkSinkCopy compares the sink with franz-go consumers that run an unfenced COPY for each poll, and then commit their offsets.
// It first finds the fastest poll size and number of those consumers. An iteration runs every side once, each time in another order.
// The metrics are medians of the iterations' ratios, for the rate and for this process's processor time. The records have random
// hexadecimal text, and the table has no index, so that the fence's share is as large as it gets.
func BenchmarkSinkCopy(b *testing.B) {
	for _, w := range []copyWorkload{{name: "100B", size: 100, records: 600_000}, {name: "1kB", size: 1000, records: 120_000}} {
		b.Run(w.name, func(b *testing.B) {
			w.prepare(b)
			sides := []*benchSide{
				w.fastestBaseline(),
				{name: "copy", run: func() cost { return w.runSink(largestBatch, applyWithCopy) }},
				{name: "copy-default", run: func() cost { return w.runSink(0, applyWithCopy) }},
				{name: "insert", run: func() cost { return w.runSink(largestBatch, applyWithInsert) }},
			}
			for round := 0; b.Loop(); round++ {
				for i := range sides {
					side := sides[(round+i)%len(sides)]
					side.costs = append(side.costs, side.run())
				}
			}
			w.report(b, sides[0], sides[1:])
		})
	}
}

type benchSide struct {
	name  string
	run   func() cost
	costs []cost
}

// cost is that of the records from the first delivered batch until the last commit.
type cost struct {
	elapsed, cpu time.Duration
	commits      int64
}

// stopwatch measures one run.
type stopwatch struct {
	begin    sync.Once
	began    time.Time
	cpu      time.Duration
	left     atomic.Int64
	commits  atomic.Int64
	finished chan cost
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (s *stopwatch) start() {
	s.begin.Do(func() {
		s.began = time.Now()
		s.cpu = processorTime()
	})
}

func (s *stopwatch) committed(records int) {
	s.commits.Add(1)
	if s.left.Add(-int64(records)) == 0 {
		s.finished <- cost{time.Since(s.began), processorTime() - s.cpu, s.commits.Load()}
	}
}

type copyWorkload struct {
	*pipeline
	name          string
	size, records int
}

func (w *copyWorkload) prepare(b *testing.B) {
	w.pipeline = newPipeline(newDatabase(b, sqlfence.PostgreSQL), benchPartitions)
	w.db.SetMaxIdleConns(benchPartitions)
	w.run("CREATE TABLE events (source int, position bigint, value bytea)")
	client, err := kgo.NewClient(append(w.spec.config().Client, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(30))...)
	testutil.Must(b, err)
	defer client.Close()
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, w.size/2)
	var records []*kgo.Record
	for i := range w.records {
		_, _ = random.Read(value)
		records = append(records, &kgo.Record{Topic: w.spec.Topic, Partition: int32(i % benchPartitions), Value: hex.AppendEncode(nil, value)})
	}
	testutil.Must(b, client.ProduceSync(b.Context(), records...).FirstErr())
}

// measure runs the consumers until they have stored all records in an empty table.
func (w *copyWorkload) measure(consumers int, consume func(ctx context.Context, i int, watch *stopwatch) error) (c cost) {
	w.run("TRUNCATE events, tenure_fence", "CHECKPOINT") // The positions of an earlier group would block the sink.
	watch := &stopwatch{finished: make(chan cost, 1)}
	watch.left.Store(int64(w.records))
	ctx, stop := context.WithTimeout(w.Context(), patience)
	var running sync.WaitGroup
	for i := range consumers {
		running.Go(func() {
			if err := consume(ctx, i, watch); err != nil && ctx.Err() == nil {
				w.Error(err)
			}
		})
	}
	select {
	case c = <-watch.finished:
	case <-ctx.Done():
	}
	stop()
	running.Wait()
	if stored := w.number("SELECT count(*) FROM events"); stored != int64(w.records) {
		w.Fatalf("%d of %d records were stored", stored, w.records)
	}
	return c
}

func copyEvents(ctx context.Context, conn *pgx.Conn, records []*kgo.Record) error {
	rows := make([][]any, len(records))
	for i, r := range records {
		rows[i] = []any{r.Partition, r.Offset, r.Value}
	}
	_, err := conn.CopyFrom(ctx, pgx.Identifier{"events"}, []string{"source", "position", "value"}, pgx.CopyFromRows(rows))
	return err
}

// applyWithCopy also discards pgx's cached column types, as the guide does. The baseline does not.
func applyWithCopy(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	return withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
		if err := conn.DeallocateAll(ctx); err != nil {
			return err
		}
		return copyEvents(ctx, conn, records)
	})(ctx, tx)
}

func applyWithInsert(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	var rows []string
	var args []any
	for _, r := range records {
		rows = append(rows, fmt.Sprintf("($%d, $%d, $%d)", len(args)+1, len(args)+2, len(args)+3))
		args = append(args, r.Partition, r.Offset, r.Value)
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO events VALUES "+strings.Join(rows, ", "), args...)
	return err
}

// commitCounter passes the size of each partition's batch to the stopwatch, once that batch is committed.
type commitCounter struct {
	watch   *stopwatch
	applied sync.Map // by resource
}

func (c *commitCounter) OnVerdict(e fence.VerdictEvent) {
	if records, found := c.applied.LoadAndDelete(e.Stamp.Resource); found && e.Verdict == fence.Accepted {
		c.watch.committed(records.(int))
	}
}

func (w *copyWorkload) runSink(maxBatch int, apply sqlsink.Apply) cost {
	return w.measure(1, func(ctx context.Context, _ int, watch *stopwatch) error {
		counter := &commitCounter{watch: watch}
		cfg := w.spec.config()
		cfg.Kafka.Group = newName()
		cfg.MaxBatch = maxBatch
		cfg.Fence = w.fence(sqlfence.Config{Hooks: ownership.Hooks{counter}})
		return sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			watch.start()
			counter.applied.Store(fmt.Sprint(w.spec.Topic, "/", records[0].Partition), len(records))
			return apply(ctx, tx, records)
		})
	})
}

// runBaseline gives each consumer fixed partitions, so that no rebalance slows it down. A pollSize of 0 has no limit.
func (w *copyWorkload) runBaseline(consumers, pollSize int) cost {
	group := newName()
	return w.measure(consumers, func(ctx context.Context, i int, watch *stopwatch) error {
		partitions := map[int32]kgo.Offset{}
		for p := i; p < benchPartitions; p += consumers {
			partitions[int32(p)] = kgo.NewOffset().AtStart()
		}
		client, err := kgo.NewClient(append(w.spec.config().Client, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{w.spec.Topic: partitions}))...)
		if err != nil {
			return err
		}
		defer client.Close()
		conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://root@%s/%s?sslmode=disable", w.Address, w.location.Name))
		if err != nil {
			return err
		}
		defer conn.Close(context.Background())
		admin := kadm.NewClient(client)
		for {
			fetches := client.PollRecords(ctx, pollSize)
			if err := fetches.Err(); err != nil {
				return err
			}
			if fetches.Empty() {
				continue
			}
			watch.start()
			if err := copyEvents(ctx, conn, fetches.Records()); err != nil {
				return err
			}
			if err := admin.CommitAllOffsets(ctx, group, kadm.OffsetsFromFetches(fetches)); err != nil {
				return err
			}
			watch.committed(fetches.NumRecords())
		}
	})
}

func (w *copyWorkload) fastestBaseline() *benchSide {
	w.runSink(largestBatch, applyWithCopy) // warms the servers up
	var sides []*benchSide
	for _, consumers := range []int{1, benchPartitions} {
		for _, pollSize := range []int{2000, 0} {
			side := &benchSide{name: fmt.Sprintf("%d consumers with poll size %d", consumers, pollSize)}
			side.run = func() cost { return w.runBaseline(consumers, pollSize) }
			sides = append(sides, side)
		}
	}
	best := map[*benchSide]time.Duration{}
	for _, side := range slices.Repeat(sides, 2) {
		elapsed := side.run().elapsed
		best[side] = min(elapsed, cmp.Or(best[side], elapsed))
	}
	for _, side := range sides {
		w.Logf("%s: %.0f records/s", side.name, float64(w.records)/best[side].Seconds())
	}
	return slices.MinFunc(sides, func(x, y *benchSide) int { return cmp.Compare(best[x], best[y]) })
}

func (w *copyWorkload) report(b *testing.B, baseline *benchSide, sinks []*benchSide) {
	median := func(unit string, ofRound func(i int) float64) {
		var values []float64
		for i := range baseline.costs {
			values = append(values, ofRound(i))
		}
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
	median("unfenced/s", func(i int) float64 { return float64(w.records) / baseline.costs[i].elapsed.Seconds() })
	median("unfenced-commits", func(i int) float64 { return float64(baseline.costs[i].commits) })
	for _, s := range sinks {
		median(s.name+"-commits", func(i int) float64 { return float64(s.costs[i].commits) })
		median(s.name+"-rate", func(i int) float64 { return baseline.costs[i].elapsed.Seconds() / s.costs[i].elapsed.Seconds() })
		median(s.name+"-cpu", func(i int) float64 { return s.costs[i].cpu.Seconds() / baseline.costs[i].cpu.Seconds() })
	}
}
