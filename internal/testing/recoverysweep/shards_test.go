package recoverysweep

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

const shardCount = 8

// shardService is a shard set that serves requests through a journal, as in docs/guides/sharding.md. Each shard has one account.
var shardService = service{
	name:     "shards",
	members:  2,
	accounts: shardCount,
	batch:    1,
	deploy:   func(w *world) deployment { return &shardSet{world: w} },
}

type shardSet struct {
	*world
	listening sync.Map // It maps the address of each running member to its *shardMember.
}

type shardMember = shard.Stateful[*shardState]

type shardState struct {
	writer  *cassandra.JournalWriter
	balance balance
}

func (s *shardSet) run(ctx context.Context, m *member) error {
	db, err := m.open(ctx)
	if err != nil {
		return err
	}
	defer db.Close(context.WithoutCancel(ctx))
	journal, err := db.JournalWith(ctx, cassandra.JournalConfig{Tables: ledgerTables, Retention: time.Hour})
	if err != nil {
		return err
	}
	backend, err := cassandra.Shards(ctx, db.Session(), m.config())
	if err != nil {
		return err
	}
	set := shard.Config{Name: "ledger", Size: shardCount, Address: m.name}
	joined, err := shard.JoinStateful(ctx, backend, set, shard.Lifecycle[*shardState]{
		Load: func(ctx context.Context, account int, t *ownership.Tenure) (*shardState, error) {
			return loadShard(ctx, journal, account, t)
		},
	})
	if err != nil {
		return err
	}
	s.listening.Store(m.name, joined)
	defer s.listening.Delete(m.name)
	m.markStarted()

	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(joined.Drain(ctx), joined.Close(ctx))
}

func loadShard(ctx context.Context, journal *cassandra.Journal, account int, t *ownership.Tenure) (*shardState, error) {
	writer, err := journal.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return nil, err
	}
	stored, err := scanBalance(writer.Query(ctx, selectBalance, account))
	return &shardState{writer, stored}, err
}

// feed is the client of an account. It repeats each request with the same operation id until it succeeds.
func (s *shardSet) feed(ctx context.Context, account int) {
	const retryAfter = 250 * time.Millisecond
	attempts := account
	for input := 1; s.input.await(ctx, account, input) == nil; {
		members := s.members()
		attempts++
		address := members[attempts%len(members)].name // A load balancer takes the members in turn.
		err := s.send(ctx, address, account, input)
		if other, ok := errors.AsType[*shard.NotOwnerError](err); ok {
			err = s.send(ctx, other.Address, account, input)
		}
		if err == nil {
			input++
		} else {
			_ = retry.Sleep(ctx, retryAfter)
		}
	}
}

// send serves a request on one member.
func (s *shardSet) send(ctx context.Context, address string, account, input int) error {
	const maxWait = 30 * time.Second // This is the default of package shardhttp.
	m, ok := s.listening.Load(address)
	if !ok {
		return errors.New("the member refuses connections")
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	return m.(*shardMember).DoKey(ctx, keyOfShard(account), func(ctx context.Context, state *shardState) error {
		after := state.balance.plus(input)
		deposit := cassandra.Operation{ID: fmt.Sprint(input), Statements: s.ledger.book(account, input, after)}
		verdict, err := state.writer.Do(ctx, deposit)
		if err != nil {
			return err
		}
		if verdict == fence.Accepted {
			state.balance = after
		}
		return nil
	})
}

func keyOfShard(n int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(i); shard.Of(key, shardCount) == n {
			return key
		}
	}
}
