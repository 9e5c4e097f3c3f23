package slow

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestSimultaneousMembersRunANewShardSet(t *testing.T) {
	const size, limit = 40, time.Minute
	f := newFixture(t, continental)
	members := f.openProcesses(crowd)
	set := newShardSet(size)

	began := time.Now()
	deadline := time.AfterFunc(limit, f.cancel)
	defer deadline.Stop()
	errs := together(crowd, func(i int) error {
		_, err := set.join(members[i], nil)
		return err
	})
	joined := time.Since(began)
	if len(errs) > 0 {
		t.Fatalf("%d of %d members failed to join in %.1f s, the first with: %v", len(errs), crowd, joined.Seconds(), errs[0])
	}
	allRun := waitFor(began, limit, set.allRun)
	testutil.Figure(t, "%d members at %s: all joined after %.1f s, and %d shards ran after %s", crowd, continental, joined.Seconds(), size, allRun)
	if !allRun.within(limit) {
		t.Errorf("not all shards ran within %s", limit)
	}
}

func TestSimultaneousProcessesOpenAnUnusedKeyspace(t *testing.T) {
	const limit = 3 * electionLimit
	f := newFixture(t, 0)
	f.keyspace = uniqueName(f.keyspace)
	migrate(f)
	f.setRoundTrip(regional)

	ctx, cancel := context.WithTimeout(f.ctx, limit)
	defer cancel()
	began := time.Now()
	errs := together(crowd, func(int) error { return f.newProcess().open(ctx) })
	testutil.Figure(t, "%d first calls of Open at %s: %d failed, and the last returned after %.1f s", crowd, regional, len(errs), time.Since(began).Seconds())
	if len(errs) > 0 {
		t.Errorf("want all calls to succeed within %s; the first error is: %v", limit, errs[0])
	}
}

// migrate creates the fixture's keyspace and Tenure's tables as a migration tool does, without a client of Tenure.
func migrate(f *fixture) {
	cfg := f.config("migration")
	cfg.Replication = f.replication()
	statements, err := cassandra.Schema(cfg)
	testutil.Must(f.t, err)
	tool, err := f.connectPlain(nil)
	testutil.Must(f.t, err)
	for _, statement := range statements {
		testutil.Must(f.t, tool.session.Query(statement).WithContext(f.ctx).Exec())
	}
}
