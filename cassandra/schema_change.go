package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Two nodes that create a table at once give it different ids. When they exchange their schemas, one table replaces the other,
// and its rows are lost. Processes choose the same coordinator to prevent that, but a paused node or a host filter can make them
// differ. So a new table is used only after all nodes agree on the schema: from then on, no node creates it again.

// ensureTables creates those of the tables that s lacks, waits for all nodes, and then writes a meta row. Processes that find
// the row need not wait.
func (a *admin) ensureTables(ctx context.Context, s clusterInfo, tables []string, id string) error {
	ddl := a.missingTables(s, tables)
	for _, cql := range ddl {
		if err := a.ChangeSchema(ctx, cql); err != nil {
			return err
		}
	}
	if len(ddl) > 0 || !a.hasMeta(ctx, id) {
		if err := a.awaitOpen(ctx, s, tables...); err != nil {
			return err
		}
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

// awaitOpen waits until the connected nodes can use the tables, if they may be new. It must precede a wait for agreement
// on tables that another process creates: a node lists a table before it changes its schema version, so all nodes can
// still agree on the old version.
func (a *admin) awaitOpen(ctx context.Context, s clusterInfo, tables ...string) error {
	policy := a.Policy(ctx)
	nodes := binder.NewCache(binder.Config{Reader: a.Reader, Routed: policy != nil, Hosts: policy.Connected})
	for _, name := range tables {
		table, listed := s.tables[name]
		if !listed {
			continue
		}
		if err := nodes.AwaitOpen(ctx, binder.TableName{Keyspace: a.cfg.Keyspace, Name: name}, table.ID); err != nil {
			return err
		}
	}
	return nil
}

// isSchemaLag reports whether a request failed because a node has not applied a schema change yet. The caller must have
// seen all names of the request in system_schema.
func isSchemaLag(err error) bool {
	cause := cqlclient.CauseOf(err)
	return cause == cqlclient.CauseMissingTable || cause == cqlclient.CauseUnknownName || cause == cqlclient.CauseReplicaSchema
}

// retryNewTable retries a request on a table that another process may have just created. Until every node has opened
// the table, a coordinator reports it as missing, or a replica fails without giving a reason.
func retryNewTable(ctx context.Context, request func(context.Context) error) error {
	temporary := func(err error) bool {
		cause := cqlclient.CauseOf(err)
		return cause == cqlclient.CauseMissingTable || cause == cqlclient.CauseServerFailure
	}
	return retryWhile(ctx, temporary, request)
}

// retryWhile retries a request with backoff while its error is temporary, for as long as a schema change may take.
func retryWhile(ctx context.Context, temporary func(error) bool, request func(context.Context) error) error {
	wait, cancel := context.WithTimeout(ctx, cqlclient.SchemaTimeout)
	defer cancel()
	for backoff := cqlclient.NewBackoff(); ; {
		err := request(ctx)
		if !temporary(err) {
			return err
		}
		if backoff.Wait(wait) == nil {
			continue
		}
		if ctx.Err() != nil {
			return withCause(cqlclient.ContextError(ctx), err)
		}
		return err
	}
}
