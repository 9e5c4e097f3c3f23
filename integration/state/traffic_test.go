//go:build linux

package state_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Half of the entries are for the busy accounts, so they often read uncommitted state. The other accounts stay unchanged for
// long enough to be restored from compacted segments.
const (
	allAccounts  = 3000
	busyAccounts = 24
)

func (f *fleet) credits() string { return f.spec.Config.Topics[0] }

func (f *fleet) debits() string { return f.spec.Config.Topics[1] }

func (e entry) record(topic string, account int) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: fmt.Append(nil, "account-", account), Value: fmt.Appendf(nil, "%s %d %s", e.operation, e.amount, e.flaw)}
}

// flawOf returns the flaw of the nth entry. Flaws that abort a transaction or restart Work take long, so each step allows only a few.
// A slow machine would otherwise never catch up.
func (f *fleet) flawOf(n int) flaw {
	const rare, frequent = 100, 23
	switch {
	case n%rare == 0 && f.rareFlawsAllowed.Load() > 0:
		f.rareFlawsAllowed.Add(-1)
		f.rareFlawsSent++
		return flaws[f.rareFlawsSent%len(flaws)]
	case n%frequent == 0 && !f.spec.UseWork:
		return []flaw{failsOnce, panicsOnce, badRecord}[n/frequent%3]
	}
	return flawless
}

func (f *fleet) randomEntry(random *rand.Rand, n int) *kgo.Record {
	account := random.IntN(allAccounts)
	if random.IntN(2) == 0 {
		account %= busyAccounts
	}
	e := entry{operation: "withdraw", amount: 1 + random.IntN(1000), flaw: f.flawOf(n)}
	topic := f.debits()
	switch percent := random.IntN(100); {
	case percent < 50:
		e.operation = "deposit"
		topic = f.credits()
	case percent < 56:
		e.operation = "close"
	}
	r := e.record(topic, account)
	r.Timestamp = time.Now().Add(-time.Duration(random.IntN(200)) * time.Millisecond)
	return r
}

// background runs a function until stop is called or the test ends.
func (f *fleet) background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	f.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// startTraffic sends entries until stop is called.
func (f *fleet) startTraffic(random *rand.Rand) (stop func()) {
	return f.background(func(ctx context.Context) {
		for sent := 0; retry.Sleep(ctx, 200*time.Millisecond) == nil; {
			records := make([]*kgo.Record, testutil.Sized(80, 200))
			for i := range records {
				sent++
				records[i] = f.randomEntry(random, sent)
			}
			if err := f.client.ProduceSync(f.t.Context(), records...).FirstErr(); err != nil && ctx.Err() == nil {
				f.t.Errorf("sending entries: %v", err)
			}
		}
	})
}

// audit makes the service output the state of every account.
func (f *fleet) audit() {
	var records []*kgo.Record
	for account := range allAccounts {
		records = append(records, entry{operation: "audit", flaw: flawless}.record(f.debits(), account))
	}
	testutil.Must(f.t, f.client.ProduceSync(f.t.Context(), records...).FirstErr())
}
