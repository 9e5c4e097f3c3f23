package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (c shardCLI) awaitBalance(members int) {
	c.Helper()
	c.await(`^OWNER.*\n`+strings.Repeat(`.* balanced +0 +-\n`, members)+`$`, "status", "shards", "orders")
}

func TestShardRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	t.Run("Move", testMove)
	t.Run("Revoke", testRevoke)
	t.Run("LoneMember", testLoneMember)
	t.Run("DrainMember", testDrainMember)
	t.Run("FailingMemberIsNoReceiver", inBubble(testFailingMemberIsNoReceiver))
	t.Run("FullMemberIsNoReceiver", inBubble(testFullMemberIsNoReceiver))
	t.Run("RequestTimesOut", testRequestTimesOut)
	t.Run("RequestFails", inBubble(testRequestFails))
}

func testMove(t *testing.T) { testMoveWith(t, "move") }

func testRevoke(t *testing.T) { testMoveWith(t, "revoke") }

func testMoveWith(t *testing.T, command string) {
	onBothBackends(t, func(c shardCLI) {
		c.join("a", orders, idle)
		c.join("b", orders, idle)
		c.awaitBalance(2)
		before := lastRow[shardRow](c.cli, "holder", "orders/1")
		c.want(1, "nothing was changed", command, "orders/1")
		c.want(0, before.Owner, "holder", "orders/1")
		after := lastRow[shardRow](c.cli, command, "--yes", "orders/1")
		if !after.Held || after.Owner == before.Owner || after.Token <= before.Token || after.State != shard.Running {
			c.Errorf("moved from %+v to %+v", before, after)
		}
	})
}

func testLoneMember(t *testing.T) {
	onBothBackends(t, func(c shardCLI) {
		c.join("a", orders, idle)
		c.awaitBalance(1)
		c.want(1, "no other member; start one first, or restart the shard on its owner with 'tenure revoke orders/1'", "move", "--yes", "orders/1")
		c.want(1, "no other member", "drain", "--yes", "orders", "a")
		c.want(1, "from 0 to 1", "move", "--yes", "orders/2")
		c.want(1, "start a member", "move", "--yes", "other/1")
		c.want(console.ExitUsage, "--force is not available", "revoke", "--force", "--yes", "orders/1")
		c.want(0, "orders/1 has restarted on a#", "revoke", "--yes", "orders/1")
	})
}

func testDrainMember(t *testing.T) {
	onBothBackends(t, func(c shardCLI) {
		first := c.join("twin", orders, idle).Owner().String()
		second := c.join("twin", orders, idle).Owner().String()
		c.awaitBalance(2)
		if out := c.want(console.ExitUsage, first, "drain", "--yes", "orders", "twin"); !strings.Contains(out, second) {
			c.Error(out)
		}
		c.want(1, first, "drain", "--yes", "orders", "tw")
		c.want(1, "nothing was changed", "drain", "orders", first)
		if moved := lastRow[routeRow](c.cli, "drain", "--yes", "orders", first); moved.Owner != second {
			c.Errorf("moved to %+v, want %s", moved, second)
		}
		c.await(second+` +- +2 +2 +balanced`, "status", "shards", "orders")
		c.want(1, "nothing was drained", "drain", "--yes", "orders", second)
	})
}

func testFailingMemberIsNoReceiver(t *testing.T) {
	c, _, _ := shardsOnCassandra(t)
	c.join("healthy", orders, idle)
	c.join("sick", orders, func(context.Context, int, *ownership.Tenure) error { return errors.New("broken") })
	c.await(`sick#\w+ +- +0 +0 +refusing +\d +broken`, "status", "shards", "orders")
	c.want(1, "start or repair one", "drain", "--yes", "orders", "healthy")
	c.want(0, "shards moved: 0", "drain", "--yes", "orders", "sick")
	c.want(0, "already drained", "drain", "orders", "sick")
}

func testFullMemberIsNoReceiver(t *testing.T) {
	c, _, _ := shardsOnCassandra(t)
	capped := shard.Config{Name: "orders", Size: 4, MaxShards: 3}
	c.join("a", capped, idle)
	c.join("b", capped, idle)
	c.awaitBalance(2)
	c.want(1, "room for 1 of 2 shards; start another one, or raise MaxShards", "drain", "--yes", "orders", "a")
	c.want(1, "nothing was changed", "move", "orders/0")
}

// Each request has its own set. Hung work delays a move only until its safe deadline, so an earlier request could take effect.
func testRequestTimesOut(t *testing.T) {
	for _, command := range []string{"move", "drain"} {
		t.Run(command, inBubble(func(t *testing.T) { testCommandTimesOut(t, command) }))
	}
}

func testCommandTimesOut(t *testing.T, command string) {
	c, _, _ := shardsOnCassandra(t)
	hung, finish := context.WithCancel(t.Context())
	defer finish()
	work := func(ctx context.Context, number int, t *ownership.Tenure) error {
		<-hung.Done()
		return idle(ctx, number, t)
	}
	c.join("a", shard.Config{Name: "orders", Size: 1}, work)
	c.awaitBalance(1)
	c.join("b", shard.Config{Name: "orders", Size: 1}, work)
	c.awaitBalance(2)
	owner := lastRow[shardRow](c.cli, "holder", "orders/0").Owner
	args := []string{"move", "orders/0"}
	if command == "drain" {
		args = []string{"drain", "orders", owner}
	}
	c.wantTimeout(1, `the request is stored and can still take effect, but "`+owner+`" still owns`, append(args, "--yes")...)
}

func testRequestFails(t *testing.T) {
	c, fake, _ := shardsOnCassandra(t)
	c.join("a", orders, idle)
	c.join("b", orders, idle)
	c.awaitBalance(2)
	isRequest := func(r cqlfake.Request) bool {
		isKey := func(v cqlfake.Value) bool { return strings.Contains(string(v.Bytes), "/move/") }
		return len(r.Statements) == 1 && slices.ContainsFunc(r.Statements[0].Values, isKey)
	}
	fake.Inject(cqlfake.Fault{If: isRequest, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no MODIFY permission"}})
	if out := c.want(1, "no MODIFY permission", "move", "--yes", "orders/1"); strings.Contains(out, "stored") {
		t.Error(out)
	}
	fake.Heal()
	fake.Inject(cqlfake.Fault{If: isRequest, Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeServer}})
	c.wantTimeout(1, "it is unknown whether the request is stored", "move", "--yes", "orders/1")
}

func TestUnknownRequestThatTakesEffect(t *testing.T) {
	var out transcript
	a := newApp(&console.Console{Stderr: &out}, nil)
	testutil.Must(t, a.carryOut(t.Context(), request{
		send:    func(context.Context) error { return ownership.ErrUnknown },
		pending: func() string { return "" },
	}))
	if !strings.Contains(out.String(), "may have been stored") {
		t.Error(out.String())
	}
}
