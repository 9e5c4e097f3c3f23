package cassandra

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// A schema change is complete when the nodes agree on the schema. A node that is down cannot agree, and fetches the schema when
// it returns. So while the session lacks a connection to some node, only the connected ones are awaited.

// executeDDL executes the statements in order.
func (a *admin) executeDDL(ctx context.Context, statements []string) error {
	for _, cql := range statements {
		if err := a.ChangeSchema(ctx, cql, !a.Policy(ctx).LacksConnection()); err != nil {
			return err
		}
	}
	return nil
}

// awaitAgreement waits until the nodes report one schema version, for up to a minute by default.
func (a *admin) awaitAgreement(ctx context.Context) error {
	policy := a.Policy(ctx)
	if !policy.LacksConnection() {
		return a.AwaitSchema(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for backoff := cqlclient.NewBackoff(); !a.agree(ctx, policy.Connected()); {
		if backoff.Wait(ctx) != nil {
			return cqlclient.ContextError(ctx)
		}
	}
	return nil
}

// briefAgreementWait bounds awaitAgreementBriefly.
const briefAgreementWait = 10 * time.Second

// awaitAgreementBriefly is for statements that a service executes at every start. It fails only if ctx ends, because nodes of
// different major versions never agree, and an upgrade of the cluster must not keep the service from starting.
func (a *admin) awaitAgreementBriefly(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, briefAgreementWait)
	defer cancel()
	if a.awaitAgreement(wait) != nil && ctx.Err() != nil {
		return fmt.Errorf("waiting for the nodes to agree on the changed schema: %w", cqlclient.ContextError(ctx))
	}
	return nil
}

// agree reports whether those of the hosts that respond have the same schema version.
func (a *admin) agree(ctx context.Context, hosts []string) bool {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	versions := make([]cqlclient.UUID, len(hosts))
	var reads sync.WaitGroup
	for i, host := range hosts {
		reads.Go(func() { versions[i], _, _ = a.SchemaVersion(ctx, cqlclient.Route{Host: host}) })
	}
	reads.Wait()
	versions = slices.DeleteFunc(versions, func(v cqlclient.UUID) bool { return v == cqlclient.UUID{} })
	return len(slices.Compact(versions)) == 1
}
