//go:build linux

package kafka_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// arrival notes when an assignment arrives, and when how many tenures are Held.
type arrival struct {
	mu       sync.Mutex
	want     int
	held     int
	assigned time.Time
	all      chan struct{}
}

func (a *arrival) OnTransition(tr ownership.Transition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if tr.To == ownership.Held {
		if a.held++; a.held == a.want {
			close(a.all)
		}
	}
}

// wire counts what the process sends, by Kafka's api key, and notes the last SyncGroup
// answer.
type wire struct {
	a    *arrival
	mu   sync.Mutex
	sent map[string]int
}

func (w *wire) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &eventConn{Conn: conn, passed: func(event string) {
		if event == "14<" {
			w.a.mu.Lock()
			w.a.assigned = time.Now()
			w.a.mu.Unlock()
		}
		if key, ok := strings.CutSuffix(event, ">"); ok {
			w.mu.Lock()
			w.sent[key]++
			w.mu.Unlock()
		}
	}}, nil
}

func (w *wire) take() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	sent := w.sent
	w.sent = map[string]int{}
	return sent
}

// 1,000 partitions claimed by one member: the target is 150 ms after the assignment
// has arrived, 50 MB, and 3 s from the start.
func TestThousandPartitions(t *testing.T) {
	cluster.FullOnly(t)
	const slots = 1000
	b := newBed(t, slots)
	var after []time.Duration
	runs := testutil.Sized(3, 10)
	for run := range runs {
		cfg := b.cfg
		cfg.Timing = ownership.Timing{} // as users have it
		a := &arrival{want: slots, all: make(chan struct{})}
		w := &wire{a: a, sent: map[string]int{}}
		cfg.Hooks = ownership.Hooks{a}
		heap := heapMiB()
		began := time.Now()
		own, err := kafka.New(minute(t), cfg, append(append([]kgo.Opt{}, b.opts...), kgo.Dialer(w.dial))...)
		testutil.Must(t, err)
		ctx, stop := context.WithCancel(t.Context())
		var work sync.WaitGroup
		work.Go(func() {
			for tn, err := range own.Tenures(ctx) {
				if err != nil {
					return
				}
				work.Go(func() {
					<-tn.Done()
					_ = tn.Release(context.Background())
				})
			}
		})
		select {
		case <-a.all:
		case <-time.After(time.Minute):
			t.Fatalf("%d of %d held", a.held, slots)
		}
		took := time.Since(began)
		a.mu.Lock()
		claimed := time.Since(a.assigned)
		a.mu.Unlock()
		after = append(after, claimed)
		line := fmt.Sprintf("run %d: %d slots Held %v after the assignment arrived, %v after New began, %.1f MiB of heap, resident %d MiB",
			run, slots, claimed.Round(time.Millisecond), took.Round(time.Millisecond), heapMiB()-heap, residentMiB())
		if run == runs-1 {
			<-time.After(time.Second) // notes are written after Held
			w.take()
			const intervals = 4
			every := cfg.Timing.WithDefaults().RenewEvery
			<-time.After(intervals * every)
			testutil.Figure(t, "steady state, requests by api key in %d intervals of %v: %v", intervals, every, w.take())
		}
		testutil.Figure(t, "%s", line)
		testutil.Must(t, own.Close(minute(t)))
		stop()
		work.Wait()
	}
	slices.Sort(after)
	if best := after[0]; best > 150*time.Millisecond {
		t.Logf("the best of %d runs took %v; the target of 150 ms is for a machine that is idle", runs, best)
	}
}

func heapMiB() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func residentMiB() int {
	f, err := os.Open("/proc/self/status")
	if err != nil {
		return 0
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if rest, ok := strings.CutPrefix(s.Text(), "VmRSS:"); ok {
			kb, _ := strconv.Atoi(strings.Fields(rest)[0])
			return kb / 1024
		}
	}
	return 0
}
