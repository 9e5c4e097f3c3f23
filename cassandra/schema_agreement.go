package cassandra

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// awaitOpen waits until the connected nodes can use a table, if it may be new. It must precede a wait for agreement on a table that
// another process creates: a node lists a table before it changes its schema version, so all nodes can still agree on the old one.
func (a *admin) awaitOpen(ctx context.Context, name binder.TableName, id cqlclient.UUID) error {
	policy := a.Policy(ctx)
	nodes := binder.NewCache(binder.Config{Reader: a.Reader, Routed: policy != nil, Hosts: policy.Connected})
	return nodes.AwaitOpen(ctx, name, id)
}

// awaitTableAgreement fails if a table is new and some node may lack it. The nodes need not agree on other tables.
func (a *admin) awaitTableAgreement(ctx context.Context, name binder.TableName, id cqlclient.UUID) error {
	if !binder.MayBeReplaced(id) {
		return nil
	}
	err := retryAgreement(ctx, func(ctx context.Context) error {
		err := a.CheckAgreement(ctx)
		if err != nil && a.AllNodesHave(ctx, name.Keyspace, name.Name, id) {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("table %.100v is less than an hour old, so another node could still replace it: %w", name, err)
	}
	return nil
}

// awaitAgreement fails unless all nodes have the same schema version within the time that a schema change may take.
func (a *admin) awaitAgreement(ctx context.Context) error {
	return retryAgreement(ctx, a.CheckAgreement)
}

// awaitAgreementBriefly is for a change that another process may have just made, and that cannot lose data. It fails only if ctx
// ends, because a node that is down, or of another major version, must not keep a service from starting.
func (a *admin) awaitAgreementBriefly(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()
	if a.awaitAgreement(wait) != nil && ctx.Err() != nil {
		return agreementInterrupted(ctx)
	}
	return nil
}

// retryAgreement retries a check of the nodes' schemas, and explains its last error.
func retryAgreement(ctx context.Context, check func(context.Context) error) error {
	temporary := func(err error) bool { return cqlclient.CauseOf(err) == cqlclient.CauseOutage }
	err := retryWhile(ctx, temporary, check)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return agreementInterrupted(ctx)
	case temporary(err):
		return fmt.Errorf("%w; try again when all nodes are up", cqlclient.ErrNoAgreement)
	}
	return cqlclient.Explain(err)
}

func agreementInterrupted(ctx context.Context) error {
	return fmt.Errorf("waiting for the nodes to agree on the schema: %w", cqlclient.ContextError(ctx))
}
