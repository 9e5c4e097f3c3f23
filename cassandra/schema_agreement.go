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

// tableOrigin is what a caller knows about the creation of a table.
type tableOrigin int

const (
	foundTable   tableOrigin = iota // only its id tells its age
	createdTable                    // this process has just created it, or its meta row is missing
)

// awaitUsable decides when a table may be used. A found table that is over an hour old needs no wait. Otherwise:
//
//  1. The connected nodes must have opened it. A node lists a table before it changes its schema version, so until then all
//     nodes can still agree on the old version.
//  2. All nodes must agree on the schema. For a found table it is enough that no node can replace it any more.
func (a *admin) awaitUsable(ctx context.Context, name binder.TableName, origin tableOrigin) error {
	id, err := a.awaitOpen(ctx, name)
	if err != nil {
		return err
	}
	if origin == foundTable {
		return a.awaitIrreplaceable(ctx, name, id)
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

// awaitOpen is step 1 of awaitUsable, and returns the table's id. It reads the id at each attempt, because one of two tables that
// were created at once replaces the other. A node that never opens the table only delays it.
func (a *admin) awaitOpen(ctx context.Context, name binder.TableName) (id cqlclient.UUID, _ error) {
	pending := func(err error) bool { return errors.Is(err, errNotOpen) }
	err := retryWhile(ctx, pending, func(ctx context.Context) error {
		table, found, err := a.ReadTable(ctx, name.Keyspace, name.Name, sysschema.Version{})
		if err != nil {
			return fmt.Errorf("reading the schema of %.100v: %w", name, err)
		}
		id = table.ID
		if !found || binder.MayBeNew(id) && !binder.IsOpen(ctx, a.Reader, a.Policy(ctx), name, id) {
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
