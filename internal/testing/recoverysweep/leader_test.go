package recoverysweep

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
)

// leaderService is a leader with a journal and a standby, as in docs/guides/journal.md and docs/guides/leader-election.md.
var leaderService = service{
	name:     "leader",
	members:  2,
	accounts: 1,
	batch:    1,
	deploy:   func(w *world) deployment { return leaders{w} },
}

type leaders struct{ *world }

func (l leaders) run(ctx context.Context, m *member) error {
	db, err := m.open(ctx)
	if err != nil {
		return err
	}
	defer db.Close(context.WithoutCancel(ctx))
	journal, err := db.Journal(ctx, ledgerTables...)
	if err != nil {
		return err
	}
	m.markStarted()
	return ownership.Run(ctx, db, "ledger", func(ctx context.Context, t *ownership.Tenure) error {
		return l.lead(ctx, journal, t)
	})
}

// lead continues after the last input that the balance includes.
func (l leaders) lead(ctx context.Context, journal *cassandra.Journal, t *ownership.Tenure) error {
	const account = 0
	writer, err := journal.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return err
	}
	state, err := scanBalance(writer.Query(ctx, selectBalance, account))
	if err != nil {
		return ownership.Recoverable(err)
	}
	for {
		next := state.inputs + 1
		err := l.input.await(ctx, account, next)
		if errors.Is(err, errNoMoreInput) {
			<-ctx.Done()
		}
		if err != nil {
			return err
		}
		state = state.plus(next)
		if _, err := writer.Write(ctx, l.ledger.book(account, next, state)...); err != nil {
			return ownership.Recoverable(err)
		}
	}
}

// feed has nothing to do, because the leader fetches its input.
func (leaders) feed(context.Context, int) {}
