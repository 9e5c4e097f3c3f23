package slow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// startLeader opens a process, and returns when that has made the first deposit of w.
func (f *fixture) startLeader(w *workload) *process {
	p := f.openProcess()
	journal, err := p.openJournal(f.ctx)
	testutil.Must(f.t, err)
	p.serve(journal, w)
	testutil.Until(f.t, 2*ttl, "the leader's first write", w.hasStarted)
	return p
}

// serve makes p a candidate that, while it leads, makes the deposits of w through the journal.
func (p *process) serve(journal *cassandra.Journal, w *workload) {
	lead := func(ctx context.Context, t *ownership.Tenure) error {
		writer, err := journal.TakeOver(ctx, t, t.Resource())
		if err != nil {
			return err
		}
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		together(w.accounts, func(account int) error {
			cancel(p.serveAccount(ctx, writer, w, account))
			return nil
		})
		return ownership.Recoverable(context.Cause(ctx))
	}
	p.background(func(ctx context.Context) error { return ownership.Run(ctx, p.db, w.name, lead) })
}

// serveAccount loads an account, and then makes its deposits until the first error.
func (p *process) serveAccount(ctx context.Context, writer *cassandra.JournalWriter, w *workload, account int) error {
	completed := w.balance(account)
	var balance int64
	err := writer.Query(ctx, "SELECT balance FROM account WHERE ledger = ? AND account = ?", w.name, account).Scan(&balance)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return err
	}
	if balance < completed {
		p.t.Errorf("account %d was loaded with a balance of %d after %d deposits", account, balance, completed)
	}
	for {
		w.complete(account, balance)
		balance++
		if err := w.await(ctx, account, balance); err != nil {
			return err
		}
		update := cassandra.CQL("UPDATE account SET balance = ? WHERE ledger = ? AND account = ?", balance, w.name, account)
		if _, err := writer.Write(ctx, update); err != nil {
			return err
		}
	}
}

// checkBalances ends a workload that a leader serves, and checks that the table has exactly its deposits.
func (f *fixture) checkBalances(w *workload) {
	want := w.end()
	testutil.Until(f.t, 2*ttl, "the last deposits", w.isFinished)
	reader, err := f.connectPlain(nil)
	testutil.Must(f.t, err)
	for account := range w.accounts {
		var balance int64
		query := reader.session.Query("SELECT balance FROM "+f.keyspace+".account WHERE ledger = ? AND account = ?", w.name, account)
		testutil.Must(f.t, query.WithContext(f.ctx).Scan(&balance))
		if balance != want {
			f.t.Errorf("account %d has a balance of %d after %d deposits", account, balance, want)
		}
	}
}

// serve makes the deposits of w as QUORUM writes, and repeats those that fail.
func (p *plainProcess) serve(w *workload) {
	for account := range w.accounts {
		p.background(func(ctx context.Context) error {
			row := fmt.Sprintf("%s/%d", w.name, account)
			for {
				balance := w.balance(account) + 1
				if err := w.await(ctx, account, balance); err != nil {
					return err
				}
				if p.write(ctx, row, balance) == nil {
					w.complete(account, balance)
				} else {
					_ = retry.Sleep(ctx, 100*time.Millisecond) // The next wait notices the end of ctx.
				}
			}
		})
	}
}
