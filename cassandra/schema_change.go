package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Two nodes that create a table at once give it different ids. When they exchange their schemas, one table replaces the other,
// and its rows are lost. Processes choose the same coordinator to prevent that, but a paused node or a host filter can make them
// differ. So a new table is used only after all nodes agree on the schema: from then on, no node creates it again.

// applySchema runs the statements, waits for all nodes, and then writes a meta row. Processes that find the row need not wait.
func (a *admin) applySchema(ctx context.Context, ddl []string, id string) error {
	for _, cql := range ddl {
		if err := a.ChangeSchema(ctx, cql); err != nil {
			return err
		}
	}
	if len(ddl) > 0 || !a.hasMeta(ctx, id) {
		if err := a.AwaitSchema(ctx); err != nil {
			return fmt.Errorf("%w (%w); try again when all nodes are up", cqlclient.ErrNoAgreement, cqlclient.Explain(err))
		}
	}
	return retryNewTable(ctx, func(ctx context.Context) error { return a.storeMeta(ctx, id) })
}

func (a *admin) hasMeta(ctx context.Context, id string) bool {
	_, err := a.readMeta(ctx, id)
	return err == nil
}

// briefAgreementWait bounds awaitAgreementBriefly.
const briefAgreementWait = 10 * time.Second

// awaitAgreementBriefly is for a table without a meta row, which another process may have just created. It fails only if ctx
// ends, because a node that is down, or of another major version, must not keep a service from starting.
func (a *admin) awaitAgreementBriefly(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, briefAgreementWait)
	defer cancel()
	if a.AwaitSchema(wait) != nil && ctx.Err() != nil {
		return fmt.Errorf("waiting for the nodes to agree on the schema: %w", cqlclient.ContextError(ctx))
	}
	return nil
}

// retryNewTable retries a request on a table that another process may have just created. Until every node has opened
// the table, a coordinator reports it as missing, or a replica fails without giving a reason.
func retryNewTable(ctx context.Context, request func(context.Context) error) error {
	wait, cancel := context.WithTimeout(ctx, cqlclient.SchemaTimeout)
	defer cancel()
	for backoff := cqlclient.NewBackoff(); ; {
		err := request(ctx)
		cause := cqlclient.CauseOf(err)
		if cause != cqlclient.CauseMissingTable && cause != cqlclient.CauseServerFailure || backoff.Wait(wait) != nil {
			return err
		}
	}
}
