package sink

import (
	"context"
	"fmt"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// layout decides where positions and data are stored.
type layout interface {
	// takeOver fences out the previous owner of a Kafka partition. It returns the store of the partition's position and
	// the function that writes its records.
	takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error)
	// read returns the position of any Kafka partition without taking it over.
	read(ctx context.Context, topic string, partition int32) (position, error)
	check(ctx context.Context) (cassandra.Report, error)
}

// writeFunc writes at least one record and moves the position to end. It can stop earlier, with nil or errBatchTime.
type writeFunc func(ctx context.Context, records []*kgo.Record, end position) error

// store commits statements together with a position, under one tenure. It is for one goroutine.
//
//  1. The token is installed before the position is read, so no older write can arrive after that read.
//  2. Statements and the position after them commit atomically. A record is either committed in full or delivered again.
//  3. An unknown outcome is resolved before the next commit, or else by the next takeover.
type store interface {
	fmt.Stringer
	position() position
	// wasUnfenced reports whether the takeover has found a position without a token.
	wasUnfenced() bool
	commit(ctx context.Context, to position, stmts ...cassandra.Statement) error
	// merge returns the statements of the first n writes that can commit together. The error is that of the next write.
	merge(ctx context.Context, writes ...[]cassandra.Statement) (stmts []cassandra.Statement, n int, err error)
	Query(ctx context.Context, cql string, args ...any) *gocql.Query
}

// settle makes a last attempt to resolve a write after ctx has ended, so that the hooks learn its outcome.
func (s *runner) settle(ctx context.Context, t *ownership.Tenure, settle func(context.Context, error) (fence.Verdict, error), unknown error) (fence.Verdict, error) {
	timing := s.cfg.Kafka.Timing.WithDefaults()
	limit := timing.Drain / 2
	if t.State() == ownership.Released { // the write has already used the rest of the drain
		limit = min(partition.DrainReserve(timing), time.Until(t.Deadline())) / 2
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	return settle(ctx, unknown)
}
