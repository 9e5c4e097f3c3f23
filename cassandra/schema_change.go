package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// Two nodes that create a table give it different ids. When they exchange their schemas, the later table replaces the other, whose
// rows are lost. A paused node can do that long after it received the statement. Three rules prevent the loss:
//
//  1. All processes send DDL to the same node. A host filter or an unavailable node can still make them differ.
//  2. CREATE TABLE is sent only while the nodes are up and agree on the schema.
//  3. A new table is used only after all nodes agree on the schema. From then on, no node creates it again.

const (
	// briefWait bounds the waits that must not delay a start for long while a node is down.
	briefWait = 10 * time.Second
	// agreementAttempt bounds one wait for agreement, which stays on one node even if that node is frozen.
	agreementAttempt = 5 * time.Second
)

// ensureTables creates those of Tenure's tables that s lacks, waits for all nodes, and then writes a meta row. Processes that find
// the row need not wait.
func (a *admin) ensureTables(ctx context.Context, s clusterInfo, tables []string, id string) error {
	ddl := a.missingTables(s, tables)
	for _, cql := range ddl {
		if err := a.createTable(ctx, cql); err != nil {
			return err
		}
	}
	if len(ddl) > 0 || !a.hasMeta(ctx, id) {
		for name, table := range s.tables {
			if err := a.awaitOpen(ctx, binder.TableName{Keyspace: a.cfg.Keyspace, Name: name}, table.ID); err != nil {
				return err
			}
		}
		if err := a.awaitAgreement(ctx); err != nil {
			return err
		}
	}
	return retryNewTable(ctx, func(ctx context.Context) error { return a.storeMeta(ctx, id) })
}

func (a *admin) hasMeta(ctx context.Context, id string) bool {
	_, err := a.readMeta(ctx, id)
	return err == nil
}

// changeSchema executes any DDL statement. defaultKeyspace is the session's.
func (a *admin) changeSchema(ctx context.Context, cql, defaultKeyspace string) error {
	create, ok := cqlcheck.ParseCreateTable(cql)
	name := binder.TableName{Keyspace: cmp.Or(create.Keyspace, defaultKeyspace), Name: create.Table}
	if !ok || name.Keyspace == "" {
		return a.ChangeSchema(ctx, cql)
	}
	table, exists, err := a.ReadTable(ctx, name.Keyspace, name.Name, sysschema.Version{})
	if err != nil {
		return fmt.Errorf("reading the schema of %.100v: %w", name, err)
	}
	if exists && create.IfNotExists {
		return a.awaitNewTable(ctx, name, table.ID)
	}
	if err := a.createTable(ctx, cql); err != nil {
		return err
	}
	if err := a.awaitAgreement(ctx); err != nil {
		return fmt.Errorf("table %.100v was created, but must not be used yet: %w", name, err)
	}
	return nil
}

// createTable executes a CREATE TABLE statement, unless a node is down or has another schema.
func (a *admin) createTable(ctx context.Context, cql string) error {
	err := a.awaitAllNodes(ctx)
	if err == nil {
		err = a.awaitAgreement(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: the statement was not sent: %w", cqlclient.Subject(cql), err)
	}
	return a.ChangeSchema(ctx, cql)
}

// awaitAllNodes fails if the cluster reports a node of the keyspace as down. A timeout proves nothing, because the request is slow on a
// large cluster. The retries outlast the time that the cluster needs to notice a frozen node.
func (a *admin) awaitAllNodes(ctx context.Context) error {
	began := time.Now()
	temporary := func(err error) bool {
		if isUnavailable(err) {
			return time.Since(began) < briefWait
		}
		return cqlclient.CauseOf(err) == cqlclient.CauseOutage
	}
	err := retryWhile(ctx, temporary, func(ctx context.Context) error {
		attempt, cancel := context.WithTimeout(ctx, briefWait)
		defer cancel()
		return a.ReadFromAllNodes(attempt, a.metaTable())
	})
	if ctx.Err() != nil {
		return cqlclient.ContextError(ctx)
	}
	if isUnavailable(err) {
		return fmt.Errorf("%w; try again when all nodes are up", cqlclient.Explain(err))
	}
	return nil
}

func isUnavailable(err error) bool {
	_, ok := errors.AsType[*gocql.RequestErrUnavailable](err)
	return ok
}

// awaitNewTable fails unless the nodes agree on a table that another process may have just created.
func (a *admin) awaitNewTable(ctx context.Context, name binder.TableName, id cqlclient.UUID) error {
	if err := a.awaitOpen(ctx, name, id); err != nil {
		return err
	}
	if !binder.MayBeReplaced(id) {
		return nil
	}
	if err := a.awaitAgreement(ctx); err != nil {
		return fmt.Errorf("table %.100v is less than an hour old, so another node could still replace it: %w", name, err)
	}
	return nil
}

// awaitOpen waits until the connected nodes can use a table, if it may be new. It must precede a wait for agreement on a table that
// another process creates: a node lists a table before it changes its schema version, so all nodes can still agree on the old one.
func (a *admin) awaitOpen(ctx context.Context, name binder.TableName, id cqlclient.UUID) error {
	policy := a.Policy(ctx)
	nodes := binder.NewCache(binder.Config{Reader: a.Reader, Routed: policy != nil, Hosts: policy.Connected})
	return nodes.AwaitOpen(ctx, name, id)
}

// awaitAgreement fails unless all nodes have the same schema version within the time that a schema change may take.
func (a *admin) awaitAgreement(ctx context.Context) error {
	temporary := func(err error) bool { return cqlclient.CauseOf(err) == cqlclient.CauseOutage }
	err := retryWhile(ctx, temporary, func(ctx context.Context) error {
		attempt, cancel := context.WithTimeout(ctx, agreementAttempt)
		defer cancel()
		return a.AwaitSchema(attempt)
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("waiting for the nodes to agree on the schema: %w", cqlclient.ContextError(ctx))
	case temporary(err):
		return fmt.Errorf("%w; try again when all nodes are up", cqlclient.ErrNoAgreement)
	}
	return cqlclient.Explain(err)
}

// awaitAgreementBriefly is for a change that another process may have just made, and that cannot lose data. It fails only if ctx
// ends, because a node that is down, or of another major version, must not keep a service from starting.
func (a *admin) awaitAgreementBriefly(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()
	if a.AwaitSchema(wait) != nil && ctx.Err() != nil {
		return fmt.Errorf("waiting for the nodes to agree on the schema: %w", cqlclient.ContextError(ctx))
	}
	return nil
}
