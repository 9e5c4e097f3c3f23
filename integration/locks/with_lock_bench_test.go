//go:build linux

package locks_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	lockerVariable = "TENURE_TEST_LOCKER"

	callers     = 32 // In all processes together.
	nameSpacing = 8  // The number of reused names for each caller.
	shiftLength = 2 * time.Second
)

// BenchmarkWithLock times ownership.WithLock with 32 calls at once, which 1 or 8 child processes share. The names are either new, or
// come from a pool in which each passes from one process to the next. The body is empty, or takes over a fence and writes once.
//
// Each iteration lasts two seconds. It reports the median rate, its ratio to each baseline that has run without a write, and the
// clients' requests and processor time for one lock. With -v, it lists the requests by kind. The baselines are etcd's mutex, which needs
// the build tag, and two lightweight transactions with plain gocql.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./locks -run '^$' -bench WithLock -benchtime 1x
func BenchmarkWithLock(b *testing.B) {
	rates := map[string]float64{} // By the name of the benchmark.
	for _, system := range lockSystems {
		var warmUp sync.Once
		for _, write := range system.writes {
			b.Run(system.name+"/"+write, func(b *testing.B) {
				spec := system.prepare(b, write)
				spec.System = system.name
				spec.Write = write
				for _, spec.Processes = range []int{1, 8} {
					b.Run(fmt.Sprint("processes=", spec.Processes), func(b *testing.B) {
						lockers := startLockers(b, spec)
						warmUp.Do(func() { lockers.warmUpServers(b) })
						lockers.measure(b, spec, rates)
					})
				}
			})
		}
	}
}

// warmUpServers lets new JVMs compile their code. The first case would otherwise have half of its rate.
func (l lockers) warmUpServers(b *testing.B) {
	for range 3 {
		l.work(b, shift{Prefix: newName("warm")})
	}
}

func (l lockers) measure(b *testing.B, spec lockerSpec, rates map[string]float64) {
	pool := newName("pool")
	l.work(b, shift{Prefix: pool, Reuse: true, Steps: nameSpacing}) // Uses each name of the pool, and warms up.
	for _, names := range []string{"new", "reused"} {
		b.Run(names, func(b *testing.B) {
			var total shiftResult
			var shiftRates []float64
			for b.Loop() {
				next := shift{Prefix: newName("new")}
				if names == "reused" {
					next = shift{Prefix: pool, Reuse: true}
				}
				result := l.work(b, next)
				shiftRates = append(shiftRates, result.Rate)
				total.add(result)
			}
			rate := median(shiftRates)
			rates[b.Name()] = rate
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rate, "locks/s")
			total.reportCosts(b)
			for _, baseline := range []string{"etcd", "gocql"} {
				theirs := rates[strings.Replace(b.Name(), spec.System+"/"+spec.Write, baseline+"/"+alone, 1)]
				if theirs > 0 {
					b.ReportMetric(rate/theirs, "rate/"+baseline)
				}
			}
		})
	}
}

// A shift tells the processes which names to lock, one after the other.
type shift struct {
	Prefix string
	Reuse  bool
	Steps  int // For each caller. With 0, the shift lasts for shiftLength.
}

// name returns a caller's name for a step. A reused name comes from the next caller, which is in another process if there is one.
func (s shift) name(caller, step int) string {
	if s.Reuse {
		return fmt.Sprint(s.Prefix, "/", (caller*nameSpacing+step)%(callers*nameSpacing))
	}
	return fmt.Sprint(s.Prefix, "/", caller, "-", step)
}

func (s shift) isOver(began time.Time, step int) bool {
	if s.Steps > 0 {
		return step == s.Steps
	}
	return time.Since(began) >= shiftLength
}

type shiftResult struct {
	Locks     int64
	Rate      float64
	Processor time.Duration
	Requests  map[string]int
}

func (r *shiftResult) add(other shiftResult) {
	r.Locks += other.Locks
	r.Rate += other.Rate
	r.Processor += other.Processor
	if r.Requests == nil {
		r.Requests = map[string]int{}
	}
	for text, n := range other.Requests {
		r.Requests[text] += n
	}
}

func (r *shiftResult) reportCosts(b *testing.B) {
	var total float64
	mostFirst := func(a, b string) int { return cmp.Compare(r.Requests[b], r.Requests[a]) }
	for _, text := range slices.SortedFunc(maps.Keys(r.Requests), mostFirst) {
		each := float64(r.Requests[text]) / float64(r.Locks)
		total += each
		if testing.Verbose() && each >= 0.005 {
			b.Logf("%.2f %.150s", each, text)
		}
	}
	b.ReportMetric(total, "requests/lock")
	b.ReportMetric(float64(r.Processor.Microseconds())/float64(r.Locks), "client-µs/lock")
}

// lockers are the child processes of one case.
type lockers struct {
	processes []*child.Process
	results   chan []byte
}

func startLockers(b *testing.B, spec lockerSpec) lockers {
	l := lockers{results: make(chan []byte, spec.Processes)}
	for spec.Index = range spec.Processes {
		p := child.Start(b, spec.owner(), lockerVariable, spec, func(line []byte) { l.results <- slices.Clone(line) })
		b.Cleanup(p.Leave)
		l.processes = append(l.processes, p)
	}
	return l
}

// work lets all processes work one shift, and returns the sum of their results.
func (l lockers) work(b *testing.B, s shift) (sum shiftResult) {
	order, err := json.Marshal(s)
	testutil.Must(b, err)
	for _, p := range l.processes {
		p.Tell(string(order))
	}
	for range l.processes {
		select {
		case line := <-l.results:
			var result shiftResult
			testutil.Must(b, json.Unmarshal(line, &result))
			sum.add(result)
		case <-time.After(patience):
			b.Fatal("a process has not finished its shift")
		}
	}
	return sum
}

// runLocker is the child process. It works one shift for each line of its input.
func runLocker(text string) {
	var spec lockerSpec
	exitOn(json.Unmarshal([]byte(text), &spec))
	system := lockSystems[slices.IndexFunc(lockSystems, func(s lockSystem) bool { return s.name == spec.System })]
	requests := new(requestTexts)
	lock, stop := system.open(context.Background(), spec, requests)
	defer stop()
	teller := child.NewTeller()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var s shift
		exitOn(json.Unmarshal(lines.Bytes(), &s))
		requests.take()
		result := workShift(spec, s, lock)
		result.Requests = requests.take()
		teller.Say(result)
	}
}

func workShift(spec lockerSpec, s shift, lock cycle) shiftResult {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	used := processorTime()
	began := time.Now()
	var locks atomic.Int64
	var running sync.WaitGroup
	for caller := spec.Index; caller < callers; caller += spec.Processes {
		running.Go(func() {
			for step := 0; !s.isOver(began, step); step++ {
				exitOn(lock(ctx, s.name(caller, step)))
				locks.Add(1)
			}
		})
	}
	running.Wait()
	rate := float64(locks.Load()) / time.Since(began).Seconds()
	return shiftResult{Locks: locks.Load(), Rate: rate, Processor: processorTime() - used}
}

func processorTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &ts) // fails only for an unknown clock
	return time.Duration(ts.Nano())
}
