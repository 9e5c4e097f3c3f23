package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// BenchmarkGroupCommit compares fenced writes with what a program would do
// otherwise, turn by turn on one cluster in one run; each figure is the median of
// five rounds, each ratio that of the rounds' ratios. Rows have 100 bytes. What it
// compares with:
//
//   - lwt: one lightweight transaction for each write, one at a time in each
//     partition, which is when they are fastest
//   - plain: INSERTs at QUORUM without any fence, by as many writers
//   - for a writer that is alone, the latency of one bare lightweight transaction
//
// Run it with
//
//	cd integration && go test ./cassandra -run '^$' -bench GroupCommit -benchtime 1x
func BenchmarkGroupCommit(b *testing.B) {
	g := newGroupBench(b)
	const rounds = 5
	span := time.Second
	for b.Loop() {
		m := metrics{}
		for round := range rounds + 1 {
			keep := m
			if round == 0 {
				keep = metrics{} // servers compile, statements are prepared
			}
			bare, fenced := g.alone(100)
			keep.add("alone-lwt-p50-µs", float64(bare.Microseconds()))
			keep.add("alone-p50-µs", float64(fenced.Microseconds()))
			keep.add("alone/lwt", float64(fenced)/float64(bare))

			lwt := g.rate(span, 1, 64, g.lwt)
			plain := g.rate(span, 1, 64, g.plain)
			of64 := g.rate(span, 1, 64, g.fenced)
			of256 := g.rate(span, 1, 256, g.fenced)
			keep.add("lwt/s", lwt)
			keep.add("plain64/s", plain)
			keep.add("fenced64/s", of64)
			keep.add("fenced256/s", of256)
			keep.add("fenced64/lwt", of64/lwt)
			keep.add("fenced64/plain64", of64/plain)
			keep.add("fenced256/lwt", of256/lwt)

			spreadLWT := g.rate(span, 16, 16, g.lwt)
			spread := g.rate(span, 16, 16, g.fenced)
			keep.add("lwt16x16/s", spreadLWT)
			keep.add("fenced16x16/s", spread)
			keep.add("fenced16x16/lwt16x16", spread/spreadLWT)
			if round > 0 {
				m = keep
			}
		}
		m.report(b)
		b.Logf("%d writes without a fence failed, and are not counted", g.failed.Load())
	}
}

// metrics are the figures of the rounds.
type metrics map[string][]float64

func (m metrics) add(name string, v float64) { m[name] = append(m[name], v) }

func (m metrics) report(b *testing.B) {
	for name, list := range m {
		slices.Sort(list)
		b.ReportMetric(list[len(list)/2], name)
		b.Logf("%-22s %8.2f  of %.2f", name, list[len(list)/2], list)
	}
}

type groupBench struct {
	*testing.B
	session *gocql.Session
	table   string // without a fence, for plain writes
	lwts    string // without a fence, for lightweight transactions
	writers []*cassandra.Writer
	turns   []sync.Mutex
	row     atomic.Int64
	failed  atomic.Int64 // writes without a fence
	insert  string
	value   string
}

const groupPartitions = 16

func newGroupBench(b *testing.B) *groupBench {
	cfg := base(b, perResource)
	cc := plain(server().ForTest(b))
	cc.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy()) // for what is compared with
	session, err := cassandra.Connect(b.Context(), cc, cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(session.Close)
	g := &groupBench{B: b, session: session, table: cfg.Keyspace + "." + fresh("plain"), lwts: cfg.Keyspace + "." + fresh("lwt"),
		turns: make([]sync.Mutex, groupPartitions), value: strings.Repeat("x", 100)}
	fencedTable := fresh("fenced")
	for _, cql := range []string{
		"CREATE TABLE " + g.table + " (id text, k bigint, v text, PRIMARY KEY (id, k))",
		"CREATE TABLE " + g.lwts + " (id text, k bigint, v text, PRIMARY KEY (id, k))",
		"CREATE TABLE " + cfg.Keyspace + "." + fencedTable + " (id text, k bigint, v text, PRIMARY KEY (id, k))",
		cassandra.AddColumns(cfg.Keyspace, fencedTable),
	} {
		if err := session.Query(cql).Exec(); err != nil {
			b.Fatal(err)
		}
	}
	f, err := cassandra.NewFence(b.Context(), session, cassandra.FenceConfig{Keyspace: cfg.Keyspace, Table: fencedTable})
	if err != nil {
		b.Fatal(err)
	}
	for i := range groupPartitions {
		w, err := f.TakeOverAs(b.Context(), stamp(1), partitionName(i))
		if err != nil {
			b.Fatal(err)
		}
		g.writers = append(g.writers, w)
	}
	g.insert = "INSERT INTO " + cfg.Keyspace + "." + fencedTable + " (id, k, v) VALUES (?, ?, ?)"
	return g
}

func partitionName(i int) string { return fmt.Sprintf("partition-%d", i) }

func (g *groupBench) fenced(ctx context.Context, partition int) error {
	_, err := g.writers[partition].Write(ctx, cassandra.CQL(g.insert, partitionName(partition), g.row.Add(1), g.value))
	return err
}

func (g *groupBench) plain(ctx context.Context, partition int) error {
	err := g.session.Query("INSERT INTO "+g.table+" (id, k, v) VALUES (?, ?, ?)", partitionName(partition), g.row.Add(1), g.value).
		WithContext(ctx).Consistency(gocql.Quorum).Exec()
	return baseline(err)
}

func (g *groupBench) lwt(ctx context.Context, partition int) error {
	g.turns[partition].Lock()
	defer g.turns[partition].Unlock()
	_, err := g.session.Query("INSERT INTO "+g.lwts+" (id, k, v) VALUES (?, ?, ?) IF NOT EXISTS", partitionName(partition), g.row.Add(1), g.value).
		WithContext(ctx).RetryPolicy(cqldriver.NoRetry).Consistency(gocql.Quorum).SerialConsistency(gocql.Serial).MapScanCAS(map[string]any{})
	return baseline(err)
}

// errBaseline marks a failure of what fenced writes are compared with.
var errBaseline = errors.New("unfenced write")

func baseline(err error) error {
	if err != nil {
		return fmt.Errorf("%w: %w", errBaseline, err)
	}
	return nil
}

// rate returns how many writes a second so many writers do in each of so many
// partitions.
func (g *groupBench) rate(span time.Duration, partitions, writers int, write func(context.Context, int) error) float64 {
	var n atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for p := range partitions {
		for range writers {
			wg.Go(func() {
				for time.Since(start) < span {
					switch err := write(g.Context(), p); {
					case err == nil:
						n.Add(1)
					case errors.Is(err, errBaseline): // on a busy machine; nobody settles those
						g.failed.Add(1)
					default:
						g.Error(err)
						return
					}
				}
			})
		}
	}
	wg.Wait()
	return float64(n.Load()) / time.Since(start).Seconds()
}

// alone returns the p50 of a bare lightweight transaction and of a fenced write,
// each with nothing else under way.
func (g *groupBench) alone(n int) (bare, fenced time.Duration) {
	var of [2][]time.Duration
	for range n {
		for i, write := range []func(context.Context, int) error{g.lwt, g.fenced} {
			start := time.Now()
			if err := write(g.Context(), 0); err != nil {
				g.Fatal(err)
			}
			of[i] = append(of[i], time.Since(start))
		}
	}
	for i := range of {
		slices.Sort(of[i])
	}
	return of[0][n/2], of[1][n/2]
}
