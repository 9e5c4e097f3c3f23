package cassandra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// A table that is over an hour old may be used at once. Otherwise:
//
//  1. The connected nodes must have opened it. A node lists a table before it changes its schema version, so until then all
//     nodes can still agree on the old version.
//  2. All nodes must agree on the schema. For a table that was found, it is enough that no node can replace it any more.

// awaitFound waits until a table that a node has listed under this id may be used. Only the id tells its age.
func (a *admin) awaitFound(ctx context.Context, name binder.TableName, id cqlclient.UUID) (err error) {
	if !a.isOpen(ctx, name, id) || ctx.Err() != nil {
		id, err = a.awaitOpen(ctx, name)
	}
	if err != nil {
		return err
	}
	return a.awaitIrreplaceable(ctx, name, id)
}

// awaitCreated waits until a table may be used that this process has just created, or whose meta row is missing.
func (a *admin) awaitCreated(ctx context.Context, name binder.TableName) error {
	if _, err := a.awaitOpen(ctx, name); err != nil {
		return err
	}
	if err := a.awaitAgreement(ctx); err != nil {
		return fmt.Errorf("table %.100v was created, but must not be used yet: %w", name, err)
	}
	return nil
}

// awaitIrreplaceable fails if some node could still create a table under another id. The nodes need not agree on other tables.
func (a *admin) awaitIrreplaceable(ctx context.Context, name binder.TableName, id cqlclient.UUID) error {
	if !binder.MayBeReplaced(id) {
		return nil
	}
	err := retryAgreement(ctx, isOutage, func(ctx context.Context) error {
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

var errNotOpen = errors.New("the nodes have not all opened the table")

func (a *admin) isOpen(ctx context.Context, name binder.TableName, id cqlclient.UUID) bool {
	return !binder.MayBeNew(id) || binder.IsOpen(ctx, a.Reader, a.Policy(), name, id)
}

// awaitOpen applies rule 1, and returns the table's id. It reads the id at each attempt, because one of two tables that
// were created at once replaces the other. A node that never opens the table only delays it.
func (a *admin) awaitOpen(ctx context.Context, name binder.TableName) (id cqlclient.UUID, _ error) {
	pending := func(err error) bool { return errors.Is(err, errNotOpen) }
	err := retryWhile(ctx, pending, func(ctx context.Context) error {
		table, found, err := a.ReadTable(ctx, name.Keyspace, name.Name)
		if err != nil {
			return fmt.Errorf("reading the schema of %.100v: %w", name, err)
		}
		id = table.ID
		if !found || !a.isOpen(ctx, name, id) {
			return errNotOpen
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return id, fmt.Errorf("waiting for all nodes to open table %.100v: %w", name, cqlclient.ContextError(ctx))
	case !pending(err):
		return id, err
	case id == cqlclient.UUID{}:
		return id, fmt.Errorf("table %.100v has not reached the coordinator, or was dropped; try again", name)
	}
	return id, nil
}

// awaitAgreement waits until all nodes have the same schema version, before or after a change. It fails at once if their server
// versions differ, because they then never agree.
func (a *admin) awaitAgreement(ctx context.Context) error {
	temporary := func(err error) bool { return isOutage(err) && !errors.Is(err, sysschema.ErrMixedVersions) }
	return retryAgreement(ctx, temporary, a.CheckAgreement)
}

// briefWait bounds the waits that must not delay a start for long while a node is down.
const briefWait = 10 * time.Second

func isOutage(err error) bool { return cqlclient.CauseOf(err) == cqlclient.CauseOutage }

// retryAgreement retries a check of the nodes' schemas, and explains its last error.
func retryAgreement(ctx context.Context, temporary func(error) bool, check func(context.Context) error) error {
	err := retryWhile(ctx, temporary, check)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("waiting for the nodes to agree on the schema: %w", withCause(cqlclient.ContextError(ctx), err))
	}
	return err
}
