package sqlfence

import (
	"errors"
	"fmt"
)

// A failover must not change a verdict. Two rules ensure that where the server replicates synchronously:
//
//  1. A successful COMMIT is not enough, because the server also reports success if its wait for the replica is cancelled or
//     times out. The replication is confirmed afterwards, on the same connection.
//  2. A read is not enough, because it sees such commits. The reading transaction also commits a change, the barrier. Replicas
//     receive commits in order, so a replica that has the barrier has everything that was read.

var errUnreplicated = errors.New("synchronous replication is not confirmed")

// replicationCheck runs before the commit. It returns the function that confirms the replication afterwards.
func (tx *transaction) replicationCheck() (confirm func() error, err error) {
	switch cfg := tx.w.f.cfg; {
	case cfg.AllowUnreplicated || cfg.Dialect == SQLite:
		return func() error { return nil }, nil
	case cfg.Dialect == PostgreSQL:
		return tx.standbyCheck()
	}
	return tx.semiSyncCheck()
}

// insertBarrier makes the commit wait for replication. A transaction that changes no row does not wait. The record's key is
// new, so it locks out no other transaction, and it expires at once.
func (w *Writer) insertBarrier(tx *transaction) (err error) {
	if w.f.cfg.Dialect != SQLite {
		_, err = tx.exec(w.recordStatement(fmt.Append(nil, "b", randomNegative()), 0))
	}
	return err
}
