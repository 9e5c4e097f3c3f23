//go:build linux

package locks_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// The contended workload of the benchmarks.
const (
	benchClients = 16
	benchHold    = 20 * time.Millisecond
)

// A locker is one client of a lock service.
type locker func(ctx context.Context, name string) (unlock func(context.Context) error, err error)

func lockerOf(own ownership.Ownership) locker {
	return func(ctx context.Context, name string) (func(context.Context) error, error) {
		held, err := own.Acquire(ctx, name)
		if err != nil {
			return nil, err
		}
		return held.Release, nil
	}
}

// A turn is one grant of a lock.
type turn struct {
	client   int
	granted  time.Time // when Acquire returned
	released time.Time // when Release was called
}

// A round is a sequence of turns at one lock.
type round struct {
	clients int
	turns   []turn
}

// playRound lets the clients lock a new name again and again. It returns the given number of turns, which follow one
// unmeasured turn per client. If mark is not nil, it is called at the start and at the end of the measured turns.
func playRound(b *testing.B, clients []locker, turns int, mark func()) round {
	b.Helper()
	name := newName("bench")
	warmUp := len(clients)
	ctx, stop := context.WithTimeout(b.Context(), 10*time.Minute)
	defer stop()

	var mu sync.Mutex
	var taken []turn
	record := func(t turn) {
		mu.Lock()
		defer mu.Unlock()
		taken = append(taken, t)
		if mark != nil && (len(taken) == warmUp || len(taken) == warmUp+turns) {
			mark()
		}
		if len(taken) == warmUp+turns {
			stop()
		}
	}
	var running sync.WaitGroup
	for i, lock := range clients {
		running.Go(func() {
			defer stop()
			if err := takeTurns(ctx, lock, name, i, record); err != nil {
				b.Error(err)
			}
		})
	}
	running.Wait()
	if len(taken) < warmUp+turns {
		b.Fatalf("only %d of %d turns were taken", len(taken), warmUp+turns)
	}
	return round{clients: len(clients), turns: taken[warmUp : warmUp+turns]}
}

func takeTurns(ctx context.Context, lock locker, name string, client int, record func(turn)) error {
	for ctx.Err() == nil {
		unlock, err := lock(ctx, name)
		if err != nil && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		granted := time.Now()
		time.Sleep(benchHold)
		record(turn{client: client, granted: granted, released: time.Now()})
		if err := unlock(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// rate returns the grants per second.
func (r round) rate() float64 {
	last := len(r.turns) - 1
	return float64(last) / r.turns[last].granted.Sub(r.turns[0].granted).Seconds()
}

// spread returns the difference between the most and the fewest turns of a client.
func (r round) spread() int {
	counts := make([]int, r.clients)
	for _, t := range r.turns {
		counts[t.client]++
	}
	return slices.Max(counts) - slices.Min(counts)
}

// handovers returns the milliseconds from the start of each Release to the return of the next Acquire.
func (r round) handovers() (ms []float64) {
	for i, next := range r.turns[1:] {
		ms = append(ms, next.granted.Sub(r.turns[i].released).Seconds()*1000)
	}
	return ms
}

// summary has the median rate, the median handover and the worst spread of several rounds.
type summary struct {
	rate       float64
	handoverMS float64
	spread     int
}

func summarize(rounds []round) summary {
	var s summary
	var rates, handovers []float64
	for _, r := range rounds {
		rates = append(rates, r.rate())
		handovers = append(handovers, r.handovers()...)
		s.spread = max(s.spread, r.spread())
	}
	s.rate = median(rates)
	s.handoverMS = median(handovers)
	return s
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
