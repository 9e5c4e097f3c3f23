package slow

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// A workload is a stream of deposits of 1 into some accounts. It records those that a service has completed. A service makes
// the deposits of one account in order, and those of different accounts concurrently.
type workload struct {
	name     string
	accounts int
	began    time.Time
	rate     float64 // Deposits arrive at this rate a second. At 0, the next one is always waiting.

	mu          sync.Mutex
	balances    []int64
	lastBalance int64 // No deposit arrives for an account with this balance.
	completions []time.Time
}

func newWorkload(accounts int, rate float64) *workload {
	return &workload{
		name: uniqueName("ledger"), accounts: accounts, began: time.Now(), rate: rate,
		balances: make([]int64, accounts), lastBalance: math.MaxInt64,
	}
}

// await waits for the deposit that brings an account to the given balance.
func (w *workload) await(ctx context.Context, account int, balance int64) error {
	if w.rate > 0 {
		earlier := float64(balance-1)*float64(w.accounts) + float64(account)
		arrival := w.began.Add(time.Duration(earlier / w.rate * float64(time.Second)))
		if err := retry.Sleep(ctx, time.Until(arrival)); err != nil {
			return err
		}
	}
	w.mu.Lock()
	ended := balance > w.lastBalance
	w.mu.Unlock()
	if ended {
		<-ctx.Done()
	}
	return ctx.Err()
}

// complete records that an account has reached a balance.
func (w *workload) complete(account int, balance int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if balance > w.balances[account] {
		w.balances[account] = balance
		w.completions = append(w.completions, time.Now())
	}
}

func (w *workload) balance(account int) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.balances[account]
}

// end stops the arrivals at a balance that no account has passed, and returns that balance.
func (w *workload) end() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastBalance = slices.Max(w.balances) + 1
	return w.lastBalance
}

// isFinished reports whether the workload has ended, and all its deposits are complete.
func (w *workload) isFinished() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Min(w.balances) == w.lastBalance
}

func (w *workload) hasStarted() bool { return w.completedSince(w.began) > 0 }

func (w *workload) completedSince(t time.Time) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	earlier, _ := slices.BinarySearchFunc(w.completions, t, time.Time.Compare)
	return len(w.completions) - earlier
}

// recentRate returns the deposits a second that were completed in the last period.
func (w *workload) recentRate(period time.Duration) float64 {
	return float64(w.completedSince(time.Now().Add(-period))) / period.Seconds()
}

// hasCaughtUp reports whether at most one second's deposits are waiting.
func (w *workload) hasCaughtUp() bool {
	arrived := time.Since(w.began).Seconds() * w.rate
	return arrived-float64(w.completedSince(w.began)) <= w.rate
}

// longestGap returns the longest time without a completed deposit, from the first one until now.
func (w *workload) longestGap() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest time.Duration
	next := time.Now()
	for _, completion := range slices.Backward(w.completions) {
		longest = max(longest, next.Sub(completion))
		next = completion
	}
	return longest
}
