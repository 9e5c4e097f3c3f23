//go:build linux

package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	writers            = 6
	keys               = 50
	rowsPerTransaction = 5
)

// load is an application whose rows have the values 1, 2, 3 and so on for each key.
type load struct {
	db        *sql.DB
	quota     atomic.Int64 // It writes at full speed up to this many rows, and slowly afterwards.
	rows      atomic.Int64 // Committed.
	lastID    atomic.Int64 // Of a committed row.
	overtaken atomic.Int64 // Transactions that committed after one with higher ids.
	stopping  atomic.Bool
	running   sync.WaitGroup
}

func startLoad(t *testing.T, db *sql.DB) *load {
	_, err := db.Exec("CREATE TABLE versions (key text PRIMARY KEY, n int)")
	testutil.Must(t, err)
	l := &load{db: db}
	seed := testutil.Seed(t, 1)
	for i := range uint64(writers) {
		l.running.Go(func() {
			random := rand.New(rand.NewPCG(seed, i))
			for !l.stopping.Load() {
				if err := l.transact(context.Background(), random); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	t.Cleanup(l.stop)
	return l
}

func (l *load) stop() {
	l.stopping.Store(true)
	l.running.Wait()
}

func (l *load) transact(ctx context.Context, random *rand.Rand) error {
	tx, err := l.db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	key := fmt.Sprint(random.IntN(keys))
	var last, id int64
	const advance = "INSERT INTO versions VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET n = versions.n + $2 RETURNING n"
	if err := tx.QueryRow(advance, key, rowsPerTransaction).Scan(&last); err != nil {
		return err
	}
	for n := last - rowsPerTransaction + 1; n <= last; n++ {
		if err := outbox.Add(ctx, tx, key, fmt.Append(nil, n)); err != nil {
			return err
		}
	}
	if err := tx.QueryRow("SELECT lastval()").Scan(&id); err != nil {
		return err
	}
	if random.IntN(50) == 0 || l.rows.Load() >= l.quota.Load() {
		time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond)
	}
	if random.IntN(20) == 0 {
		return tx.Rollback()
	}
	if l.lastID.Load() > id {
		l.overtaken.Add(1)
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	l.lastID.Store(id)
	l.rows.Add(rowsPerTransaction)
	return nil
}

// checker reads the output with a plain consumer, and fails the test unless each key counts up from 1.
type checker struct {
	mu      sync.Mutex
	counts  map[string]int
	records atomic.Int64
	ends    atomic.Int64 // Records without a key, which the test appends last.
}

func startChecker(t *testing.T, brokers []string, topic string) *checker {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	testutil.Must(t, err)
	c := &checker{counts: map[string]int{}}
	var running sync.WaitGroup
	running.Go(func() {
		defer consumer.Close()
		for t.Context().Err() == nil {
			for _, r := range consumer.PollFetches(t.Context()).Records() {
				if err := c.add(r); err != nil {
					t.Error(err)
					return
				}
			}
		}
	})
	t.Cleanup(running.Wait)
	return c
}

func (c *checker) add(r *kgo.Record) error {
	if r.Key == nil {
		c.ends.Add(1)
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records.Add(1)
	c.counts[string(r.Key)]++
	if want := fmt.Sprint(c.counts[string(r.Key)]); string(r.Value) != want {
		return fmt.Errorf("key %s has the value %s at offset %d, want %s", r.Key, r.Value, r.Offset, want)
	}
	return nil
}

// compare requires as many records for each key as the database has committed.
func (c *checker) compare(t *testing.T, db *sql.DB) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range keys {
		key := fmt.Sprint(i)
		var rows int
		testutil.Must(t, db.QueryRow("SELECT coalesce(max(n), 0) FROM versions WHERE key = $1", key).Scan(&rows))
		if c.counts[key] != rows {
			t.Errorf("key %s has %d records for %d rows", key, c.counts[key], rows)
		}
	}
}
