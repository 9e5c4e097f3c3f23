//go:build linux && etcd

package locks_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// floorLocker returns a lock for one client that sends only the two lightweight transactions of a grant: the claim and the
// release. It has no session, no queue and no polls. The store also reads the replication once a second.
func floorLocker(b *testing.B, servers backend) locker {
	db, err := servers.connect(b.Context(), gocql.NewCluster(servers.Nodes...))
	testutil.Must(b, err)
	b.Cleanup(db.Close)
	store, err := cassandra.NewStore(db, cassandra.Config{Keyspace: keyspace})
	testutil.Must(b, err)
	session := lease.NewID()
	fences := map[string]ownership.Token{}
	return func(ctx context.Context, name string) (func(context.Context) error, error) {
		fence := fences[name]
		fences[name]++
		claim := lease.Claim{
			Bucket: store.Bucket(name), Fence: fence, Next: fence + 1,
			Session: session, Attempt: lease.NewID(), Owner: "floor",
			Rows: []lease.ClaimRow{{Resource: name, Found: fence > 0}},
		}
		release := func(ctx context.Context) error {
			return wantApplied(store.Release(ctx, claim.Bucket, []lease.Grant{{Resource: name, Attempt: claim.Attempt}}))
		}
		return release, wantApplied(store.Claim(ctx, claim))
	}
}

func wantApplied(res lease.Result[lease.Bucket]) error {
	if res.Outcome != ownership.Applied {
		return fmt.Errorf("the outcome of a transaction is %v: %v", res.Outcome, res.Err)
	}
	return nil
}
