package cassandra

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// maxAgreementWait bounds awaitConnectedNodes, because nodes of different major versions never agree.
const maxAgreementWait = 10 * time.Second

// awaitConnectedNodes waits until the nodes that respond report one schema version. gocql's own wait includes the nodes that
// are down, which cannot catch up.
func (a *admin) awaitConnectedNodes(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, maxAgreementWait)
	defer cancel()
	policy := a.Policy(wait)
	for backoff := cqlclient.NewBackoff(); policy != nil; {
		if a.agree(wait, policy.Connected()) || backoff.Wait(wait) != nil {
			break
		}
	}
	if ctx.Err() != nil {
		return fmt.Errorf("waiting for the nodes to agree on the schema: %w", cqlclient.ContextError(ctx))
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
