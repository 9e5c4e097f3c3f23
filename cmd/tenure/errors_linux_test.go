package main

import (
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTextOfAUserIsNotRewritten(t *testing.T) {
	t.Parallel()
	c, _ := onKafka(t)
	c.want(127, "./raiseTokenFloor.sh", "run", "job", "--", "./raiseTokenFloor.sh")
	c.want(console.ExitUsage, `"run CreateSchema"`, "list", "--ttl=run CreateSchema")
	c.want(console.ExitRunFailed, `the session file is "/missing/raise TokenFloor after"`, "run", "--session-file=/missing/raise TokenFloor after", "job", "--", "true")
	c.want(console.ExitFailed, "topic TokenFloor-claims is missing", "list", "--group=TokenFloor")
	c.want(console.ExitFailed, "topic Timing.TTL-claims is missing: it must exist; create it with 'tenure schema apply'", "doctor", "--group=Timing.TTL", "--topics=orders")
}

func TestRemediesNameFlagsAndCommands(t *testing.T) {
	t.Parallel()
	const replicated = "--allow-single-replica=false"
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := onVirtualCassandra(t)
		c.want(console.ExitFailed, "run 'tenure schema apply --replication DC=3'", "doctor", "--keyspace=other")
		c.want(console.ExitFailed, "pass --replication, or, for development, --allow-single-replica", "schema", "apply", "--keyspace=other", replicated)
		c.want(console.ExitFailed, "set --allow-single-replica in every process", "doctor", replicated)
		testutil.Must(t, db.Query("DROP TABLE app."+cqlname.OwnershipTable).Exec())
		c.want(console.ExitFailed, "run 'tenure schema apply'", "doctor")
		c.want(0, "", "schema", "apply")
		c.want(0, "", "list")

		c, _ = onVirtualKafka(t)
		c.want(console.ExitFailed, "pass --allow-single-replica", "schema", "apply", "--group=app", replicated)
	})
}
