package sqlfence

import (
	"context"
	"database/sql"
)

// implicitTx is a MySQL transaction that began when autocommit was turned off. That statement also sets the isolation level, for
// which BeginTx would take two more round trips. A user's function needs a [sql.Tx], so only internal transactions begin this way.
type implicitTx struct {
	*sql.Conn
	lifetime context.Context
}

// Commit waits for the answer once it has sent the statement, as the driver's commit does.
func (tx implicitTx) Commit() error {
	if err := tx.lifetime.Err(); err != nil {
		return err
	}
	_, err := tx.ExecContext(context.WithoutCancel(tx.lifetime), "COMMIT")
	return err
}

func (tx implicitTx) Rollback() error {
	_, err := tx.ExecContext(tx.lifetime, "ROLLBACK")
	return err
}
