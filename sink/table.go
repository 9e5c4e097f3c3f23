package sink

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// table is a fenced table whose partitions each store a position.
type table struct {
	s     *runner
	fence *cassandra.Fence
	cfg   cassandra.FenceConfig
	texts atomic.Pointer[positionTexts]
}

// positionTexts are the statements that depend on the names of the partition key's columns.
type positionTexts struct{ selectPosition, selectAtQuorum, updatePosition string }

func (s *runner) openTable(ctx context.Context, cfg cassandra.FenceConfig) (*table, error) {
	f, err := cassandra.NewFence(ctx, s.cfg.Session, cfg)
	if s.cfg.Session == nil || cfg.Keyspace == "" {
		return nil, err
	}
	t := &table{s: s, fence: f, cfg: cfg}
	return t, errors.Join(err, t.inspect(ctx))
}

// inspect validates the table and builds its statements.
func (t *table) inspect(ctx context.Context) error {
	where, err := inspectTable(ctx, t.s.cfg.Session, t.cfg.Keyspace, t.cfg.Table)
	if err != nil {
		return err
	}
	name := quote(t.cfg.Keyspace) + "." + quote(t.cfg.Table)
	t.texts.Store(&positionTexts{
		selectPosition: fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s LIMIT 1", sourceColumn, offsetColumn, name, where),
		selectAtQuorum: fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s LIMIT 1", quote(sourceColumn), quote(offsetColumn), name, where),
		// TTL 0 overrides the table's default TTL. The condition detects an offset that an operator has moved.
		updatePosition: fmt.Sprintf("UPDATE %s USING TTL 0 SET %s = ?, %s = ? WHERE %s IF %[2]s = ? AND %[3]s = ?", name, sourceColumn, offsetColumn, where),
	})
	return nil
}

// readAtQuorum reads a position without a takeover. A serial read would contend with the writes of the partition's owner.
func (t *table) readAtQuorum(ctx context.Context, key []any) (p position, err error) {
	level := gocql.Quorum
	if t.s.cfg.Table.Serial == gocql.LocalSerial {
		level = gocql.LocalQuorum
	}
	err = t.s.cfg.Session.Query(t.texts.Load().selectAtQuorum, key...).WithContext(ctx).Consistency(level).RetryPolicy(cqldriver.NoRetry).Scan(&p.source, &p.next)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return position{}, fmt.Errorf("reading the stored offset: %w", err)
	}
	return p, nil
}

// tableStore is the store of one partition of a table.
type tableStore struct {
	*cassandra.Writer
	table    *table
	tenure   *ownership.Tenure
	key      []any
	stored   position
	unfenced bool
}

func (t *table) takeOver(ctx context.Context, tenure *ownership.Tenure, key []any) (*tableStore, error) {
	w, err := t.fence.TakeOver(ctx, tenure, key...)
	if err != nil {
		return nil, err
	}
	s := &tableStore{Writer: w, table: t, tenure: tenure, key: key}
	s.stored, err = s.readPosition(ctx)
	s.unfenced = access.Of(w).IsFirstOwner && s.stored.next != nil
	if request, ok := cqlerror.AsServer(err); ok && request.Code() == gocql.ErrCodeInvalid {
		err = errors.Join(err, t.inspect(ctx)) // a key column may have been renamed
	}
	return s, err
}

func (s *tableStore) String() string { return fmt.Sprintf("table partition %.100s", fmt.Sprint(s.key)) }

func (s *tableStore) merge(ctx context.Context, writes ...[]cassandra.Statement) ([]cassandra.Statement, int, error) {
	return access.Of(s.Writer).Merge(ctx, writes...)
}

func (s *tableStore) position() position { return s.stored }

func (s *tableStore) wasUnfenced() bool { return s.unfenced }

func (s *tableStore) readPosition(ctx context.Context) (p position, err error) {
	err = s.Query(ctx, s.table.texts.Load().selectPosition, s.key...).Scan(&p.source, &p.next)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return p, fmt.Errorf("reading the stored offset: %w", err)
	}
	return p, nil
}

func (s *tableStore) commit(ctx context.Context, to position, stmts ...cassandra.Statement) error {
	args := append([]any{to.source, to.next}, s.key...)
	args = append(args, s.stored.source, s.stored.next)
	all := append([]cassandra.Statement{cassandra.CQL(s.table.texts.Load().updatePosition, args...)}, stmts...)
	verdict, err := s.Write(ctx, all...)
	if verdict == fence.Unknown {
		verdict, err = s.table.s.settle(ctx, s.tenure, s.Settle, err)
	}
	if verdict == fence.Accepted {
		s.stored = to
		return nil
	}
	if errors.Is(err, cassandra.ErrCondition) { // the failed condition may be the position's, which no record is to blame for
		if now, err := s.readPosition(ctx); err != nil {
			return err
		} else if !now.equal(s.stored) {
			return fmt.Errorf("the position of %v was moved from %v to %v; restarting there", s, s.stored, now)
		}
	}
	return err
}
