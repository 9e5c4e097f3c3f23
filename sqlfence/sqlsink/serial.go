package sqlsink

import (
	"context"
	"database/sql"
	"fmt"
	"hash/fnv"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// These bound how long batches stay serialized after a deadlock.
const (
	minSerialPeriod = 10 * time.Second
	maxSerialPeriod = 10 * time.Minute
)

// serializer makes a sink's batches run one at a time for a while after a deadlock on PostgreSQL. That server needs a second to
// find each deadlock, so smaller batches alone make little progress. MySQL finds them at once.
//
// The batches take an advisory lock, which all processes of the group share. The period grows while the deadlocks return.
type serializer struct {
	statement string

	mu     sync.Mutex
	period time.Duration
	until  time.Time
}

func newSerializer(group string) *serializer {
	key := fnv.New64a()
	fmt.Fprint(key, "tenure sqlsink ", group)
	return &serializer{statement: fmt.Sprintf("SELECT pg_advisory_xact_lock(%d)", key.Sum64()>>1)}
}

// observe takes the result of Apply, and returns the length of the period that it starts, or 0.
func (s *serializer) observe(err error) time.Duration {
	const deadlockDetected = "40P01"
	s.mu.Lock()
	defer s.mu.Unlock()
	if sqlcode.State(err) != deadlockDetected || time.Now().Before(s.until) {
		return 0
	}
	if time.Since(s.until) < s.period {
		s.period = min(4*s.period, maxSerialPeriod)
	} else {
		s.period = minSerialPeriod
	}
	s.until = time.Now().Add(s.period)
	return s.period
}

// awaitTurn takes the lock until tx ends, if batches are being serialized.
func (s *serializer) awaitTurn(ctx context.Context, tx *sql.Tx) error {
	s.mu.Lock()
	serialized := time.Now().Before(s.until)
	s.mu.Unlock()
	if !serialized {
		return nil
	}
	if _, err := tx.ExecContext(ctx, s.statement); err != nil {
		return fmt.Errorf("waiting for the sink's other batches after a deadlock: %w", err)
	}
	return nil
}
