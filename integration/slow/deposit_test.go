package slow

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestWritersReadsDoNotContendWithItsWrites(t *testing.T) {
	f := newFixture(t, regional)
	p := f.openProcess()
	asInGuide := countDeposits(p, func(query *gocql.Query) *gocql.Query { return query })
	atQuorum := countDeposits(p, func(query *gocql.Query) *gocql.Query { return query.Consistency(gocql.Quorum) })
	testutil.Figure(t, "deposits of %d goroutines in %s at %s: %d with Writer.Query, and %d with QUORUM reads",
		depositors, depositTime, regional, asInGuide, atQuorum)
	if asInGuide < atQuorum/2 {
		t.Error("want at least half as many deposits as with QUORUM reads")
	}
}

const (
	depositors  = 8
	depositTime = 10 * time.Second
)

// countDeposits runs the guide's deposit on one account for each goroutine, through one writer. It checks the balances, and
// returns the number of deposits. adjust can change each read before it is sent.
func countDeposits(p *process, adjust func(*gocql.Query) *gocql.Query) int64 {
	const read = "SELECT balance FROM ledger WHERE shard = ? AND account = ?"
	const write = "UPDATE ledger SET balance = ? WHERE shard = ? AND account = ?"
	shard := uniqueName("shard")
	ledger, err := p.db.Fence(p.ctx, "ledger")
	testutil.Must(p.t, err)
	tenure, err := p.db.Acquire(p.ctx, shard)
	testutil.Must(p.t, err)
	w, err := ledger.TakeOver(p.ctx, tenure, shard)
	testutil.Must(p.t, err)

	var total atomic.Int64
	deposits := make([]int64, depositors)
	began := time.Now()
	errs := together(depositors, func(account int) error {
		for time.Since(began) < depositTime {
			var balance int64
			err := adjust(w.Query(p.ctx, read, shard, account)).Scan(&balance)
			if err != nil && !errors.Is(err, gocql.ErrNotFound) {
				continue // The guide has Run retry a read that has failed.
			}
			if balance != deposits[account] {
				return fmt.Errorf("account %d has a balance of %d after %d deposits", account, balance, deposits[account])
			}
			if _, err := w.Write(p.ctx, cassandra.CQL(write, balance+1, shard, account)); err != nil {
				return err
			}
			deposits[account]++
			total.Add(1)
		}
		return nil
	})
	testutil.Must(p.t, errors.Join(errs...))

	for account, want := range deposits {
		var balance int64
		err := w.Query(p.ctx, read, shard, account).Scan(&balance)
		if !errors.Is(err, gocql.ErrNotFound) {
			testutil.Must(p.t, err)
		}
		if balance != want {
			p.t.Errorf("account %d ends with a balance of %d after %d deposits", account, balance, want)
		}
	}
	return total.Load()
}
