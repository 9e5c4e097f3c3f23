package keyorder

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestOrderAndLimits(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	for range 200 {
		synctest.Test(t, func(t *testing.T) { checkRandomBatch(t, random) })
	}
}

func checkRandomBatch(t *testing.T, random *rand.Rand) {
	records := make([]*kgo.Record, 1+random.IntN(300))
	delays := make([]time.Duration, len(records))
	keys := 1 + random.IntN(30)
	for i := range records {
		records[i] = &kgo.Record{Offset: int64(i), Key: fmt.Append(nil, random.IntN(keys))}
		delays[i] = time.Millisecond << random.IntN(12)
	}
	backoffs := make([]time.Duration, len(records))
	retried := random.IntN(2) * random.IntN(30)
	for range retried {
		backoffs[random.IntN(len(records))] = time.Millisecond << random.IntN(14)
	}
	final := random.IntN(2 * len(records))
	maxBytes := 1 + random.IntN(50)
	cfg := Config{Concurrency: 1 + random.IntN(16), MaxBytes: func() int { return maxBytes }, MaxWait: time.Second}

	var mu sync.Mutex
	finished := make([]bool, len(records))
	var running, held int
	cfg.Process = func(c *Call) Result {
		r := c.Record
		if delay := backoffs[r.Offset]; delay > 0 {
			c.Backoff(t.Context(), delay, r.Offset%3 == 0)
		}
		mu.Lock()
		running++
		if running > cfg.Concurrency || held > 3*maxBytes+cfg.Concurrency+retried {
			t.Errorf("%d records run and %d bytes are held with %+v", running, held, cfg)
		}
		for i, earlier := range records[:r.Offset] {
			if (cfg.Concurrency == 1 || bytes.Equal(earlier.Key, r.Key)) && (!finished[i] || i == final) {
				t.Errorf("record %d has overtaken record %d", r.Offset, i)
			}
		}
		mu.Unlock()
		time.Sleep(delays[r.Offset])
		mu.Lock()
		defer mu.Unlock()
		running--
		held++
		finished[r.Offset] = true
		return Result{Bytes: 1, Final: int(r.Offset) == final}
	}

	rest := records
	cfg.More = func(int) []*kgo.Record {
		batch := rest[:min(len(rest), random.IntN(100))]
		rest = rest[len(batch):]
		return batch
	}
	next := 0
	for len(rest) > 0 && next <= final {
		w := Start(t.Context(), cfg.More(0), cfg)
		for results := w.Next(); len(results) > 0; results = w.Next() {
			for _, r := range results {
				if r.Input != records[next] {
					t.Fatalf("result %d is %+v", next, r)
				}
				next++
			}
			time.Sleep(50 * time.Millisecond)
			mu.Lock()
			held -= len(results)
			mu.Unlock()
		}
		w.Stop()
	}
	if want := min(final+1, len(records)); next != want {
		t.Errorf("%d results, want %d", next, want)
	}
}

func TestRecordsWithoutAKeyRunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		slow := func(*Call) Result {
			time.Sleep(time.Second)
			return Result{}
		}
		if n := processAll(t, []*kgo.Record{{}, {}, {}}, 3, slow); n != 3 || time.Since(began) != time.Second {
			t.Errorf("%d results after %v", n, time.Since(began))
		}
	})
}

// processAll returns the number of results.
func processAll(t *testing.T, records []*kgo.Record, concurrency int, process func(*Call) Result) (n int) {
	w := Start(t.Context(), records, Config{
		Process:     process,
		Concurrency: concurrency,
		MaxBytes:    func() int { return 1 << 20 },
		MaxWait:     time.Hour,
		More:        func(int) []*kgo.Record { return nil },
	})
	defer w.Stop()
	for results := w.Next(); len(results) > 0; results = w.Next() {
		n += len(results)
	}
	return n
}

func TestLongRunsOfOneKeyOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var records []*kgo.Record
		for i := range 800 {
			records = append(records, &kgo.Record{Key: fmt.Append(nil, i/100)})
		}
		began := time.Now()
		processAll(t, records, 8, func(*Call) Result {
			time.Sleep(10 * time.Millisecond)
			return Result{}
		})
		if took := time.Since(began); took > 1100*time.Millisecond {
			t.Errorf("eight runs of 1 s took %v", took)
		}
	})
}
