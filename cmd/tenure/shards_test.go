package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// shardCLI is a cli whose backend has shard sets.
type shardCLI struct {
	cli
	backend func(owner string) (shard.Backend, error)
}

// shardTiming shortens the members' delays, which are fractions of the TTL.
var shardTiming = ownership.Timing{TTL: 7 * time.Second}

func shardsOnCassandra(t *testing.T) (shardCLI, *cqlfake.Cluster, *gocql.Session) {
	c, fake, db := onVirtualCassandra(t)
	return shardCLI{c, func(owner string) (shard.Backend, error) {
		return cassandra.Shards(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: owner, AllowSingleReplica: true, Timing: shardTiming})
	}}, fake, db
}

// shardsOnKafka puts the sets under a prefix.
func shardsOnKafka(c cli, fake fakeKafka, prefix string) shardCLI {
	return shardCLI{c, func(owner string) (shard.Backend, error) {
		cfg := kafka.Config{Group: prefix, Owner: owner, Replicas: 1, AllowSingleReplica: true, AllowShortSession: true, Timing: shardTiming}
		return kafka.Shards(cfg, fake.options()...)
	}}
}

func inBubble(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { testutil.Bubble(t, test) }
}

func onBothBackends(t *testing.T, test func(shardCLI)) {
	t.Run("cassandra", inBubble(func(t *testing.T) {
		c, _, _ := shardsOnCassandra(t)
		test(c)
	}))
	t.Run("kafka", inBubble(func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		test(shardsOnKafka(c, fake, ""))
	}))
}

func idle(ctx context.Context, _ int, _ *ownership.Tenure) error {
	<-ctx.Done()
	return nil
}

func (c shardCLI) join(owner string, cfg shard.Config, work shard.Work) *shard.Member {
	backend, err := c.backend(owner)
	testutil.Must(c.T, err)
	m, err := shard.Join(c.Context(), backend, cfg, work)
	testutil.Must(c.T, err)
	c.Cleanup(func() { m.Close(context.Background()) })
	return m
}

// await repeats a command until its output matches a pattern.
func (c cli) await(pattern string, args ...string) {
	c.Helper()
	testutil.Until(c.T, patience, fmt.Sprint(args, " shows ", pattern), func() bool {
		time.Sleep(100 * time.Millisecond)
		return regexp.MustCompile(pattern).MatchString(c.want(0, "", args...))
	})
}

// lastRow decodes the last line of a command's output with --json.
func lastRow[R console.Row](c cli, args ...string) (r R) {
	c.Helper()
	lines := strings.Split(strings.TrimSpace(c.want(0, "", append(args, "--json")...)), "\n")
	testutil.Must(c.T, json.Unmarshal([]byte(lines[len(lines)-1]), &r))
	return r
}

var orders = shard.Config{Name: "orders", Size: 2}

func TestShardInspection(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	t.Run("ShardNames", testShardNames)
	t.Run("ShardSetsUnderEveryPrefix", inBubble(testShardSetsUnderEveryPrefix))
	t.Run("ShardStatesAreShownAsText", testShardStatesAreShownAsText)
	t.Run("StalledShard", inBubble(testStalledShard))
	t.Run("Probation", inBubble(testProbation))
	t.Run("ListHasShardsOnCassandra", inBubble(testListHasShardsOnCassandra))
}

func testShardNames(t *testing.T) {
	onBothBackends(t, func(c shardCLI) {
		c.want(0, "UNOWNED", "status", "shards")
		m := c.join("worker", orders, idle)
		c.await(`orders +2 +1 +2 +0 +0 +0 +0`, "status", "shards")
		c.await(`orders/1 +worker#.* running`, "holder", "orders/1")
		c.want(1, "status shards orders", "history", "orders/1")
		for _, name := range []string{"orders/2", "orders/01", "orders/-1", "other/1"} {
			if out := c.want(0, "(vacant)", "holder", name); strings.Contains(out, "not checked") {
				c.Error(out)
			}
		}
		testutil.Must(c.T, m.Close(c.Context()))
		c.await(`"set":"orders","size":2,"members":0,.*"unowned":2`, "status", "shards", "--json")
		c.want(0, `"state":"unowned"`, "holder", "orders/1", "--json")
		c.want(0, "nothing to revoke", "revoke", "orders/1")
		c.want(1, "nothing to move", "move", "orders/1")
		c.want(1, "members are: none", "drain", "orders", "worker")
	})
}

func testShardSetsUnderEveryPrefix(t *testing.T) {
	c, fake := onVirtualKafka(t)
	c.want(0, "ready", "schema", "apply", "--group=plain", "--slots=1")
	shardsOnKafka(c, fake, "").join("a", orders, idle)
	shardsOnKafka(c, fake, "app").join("b", orders, idle)
	stopped := shardsOnKafka(c, fake, "app").join("b", shard.Config{Name: "users", Size: 1}, idle)
	c.await(`^SET.*GROUP\norders +2 +1 +2 .*app-shards-orders\norders +2 +1 +2 .*tenure-shards-orders\nusers +1 +1 +1 .*app-shards-users\n$`, "status", "shards")
	c.await(`^SET.*\norders .*app-shards-orders\nusers .*\n$`, "status", "shards", "--group=app")
	c.await(`^SET.*\nusers .*\n$`, "status", "shards", "--group=app-shards-users")
	c.want(console.ExitUsage, "several groups", "move", "orders/1")
	for _, group := range []string{"--group=tenure", "--group=tenure-shards-orders"} {
		c.want(0, "a#", "status", "shards", "orders", group)
		want := lastRow[routeRow](c, "status", "shards", "orders", "--routes", group)
		if got := lastRow[shardRow](c, "holder", "orders/1", group); got.Token != want.Token || got.State != shard.Running {
			t.Errorf("with %s: %+v, want %+v", group, got, want)
		}
	}
	testutil.Must(t, stopped.Close(t.Context()))
	c.want(0, "unowned", "status", "shards", "users")
}

func testShardStatesAreShownAsText(t *testing.T) {
	onBothBackends(t, func(c shardCLI) {
		const text, escaped = "disk\x1b[2J\r\u202e full", `disk\x1b[2J\r\u202e full`
		backend, err := c.backend("worker")
		testutil.Must(c.T, err)
		m, err := shard.JoinStateful(c.Context(), backend, shard.Config{Name: "orders", Size: 3}, shard.Lifecycle[int]{
			Load: func(ctx context.Context, number int, _ *ownership.Tenure) (int, error) {
				switch number {
				case 1:
					<-ctx.Done()
				case 2:
					return 0, errors.New(text)
				}
				return 0, ctx.Err()
			},
		})
		testutil.Must(c.T, err)
		defer m.Close(context.Background())
		c.await(`"running":1,"starting":1,"failing":1,"stalled":0,"unowned":0`, "status", "shards", "--json")
		// A member refuses a shard only if another member succeeds.
		users := shard.Config{Name: "users", Size: 4}
		c.join("healthy", users, idle)
		c.join("sick", users, func(context.Context, int, *ownership.Tenure) error { return errors.New(text) })
		c.await(`0 +0 +refusing +\d .*disk`, "status", "shards", "users")
		c.await(`(?s)0 +worker#.* running +-\n1 .* starting +-\n2 .* failing `, "status", "shards", "orders", "--routes")
		for _, args := range []string{"status shards users", "status shards orders --routes", "holder orders/2"} {
			c.want(0, escaped, strings.Fields(args)...)
			c.want(0, `disk\u001b[2J\r\u202e full"`, strings.Fields(args+" --json")...)
		}
		c.want(1, escaped, "revoke", "orders/2")
	})
}

func testStalledShard(t *testing.T) {
	c, _, db := shardsOnCassandra(t)
	c.backend = func(owner string) (shard.Backend, error) {
		timing := shardTiming
		timing.Stall = 2 * time.Second
		return cassandra.Shards(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: owner, AllowSingleReplica: true, Timing: timing})
	}
	c.join("worker", orders, func(context.Context, int, *ownership.Tenure) error {
		<-t.Context().Done()
		return nil
	})
	c.await(`"running":0,"starting":0,"failing":0,"stalled":2,"unowned":0`, "status", "shards", "--json")
	c.want(0, `"state":"stalled","error":`, "holder", "orders/1", "--json")
}

func testProbation(t *testing.T) {
	c, fake, _ := shardsOnCassandra(t)
	c.join("healthy", orders, idle)
	cfg := cassandra.Config{Keyspace: "app", Owner: "crashing", AllowSingleReplica: true}
	db, err := cassandra.Connect(t.Context(), fake.ClusterConfig(), cfg)
	testutil.Must(t, err)
	defer db.Close()
	backend, err := cassandra.Shards(t.Context(), db, cfg)
	testutil.Must(t, err)
	crashed, err := shard.Join(t.Context(), backend, orders, idle)
	testutil.Must(t, err)
	c.awaitBalance(2)
	db.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_ = crashed.Close(ended) // Without a session it removes nothing, as in a crash.

	restarted := c.join("crashing", orders, idle).Owner().String()
	c.await(restarted+` +- +0 +0 +probation`, "status", "shards", "orders")
	c.want(0, `"probation":true`, "status", "shards", "orders", "--json")
	c.want(1, "is on probation", "drain", "--yes", "orders", restarted)
}

func TestMemberStates(t *testing.T) {
	for want, m := range map[string]shard.MemberInfo{
		"probation": {Probation: true}, "draining": {Draining: true, Shards: 1}, "above target": {Shards: 1}, "below target": {Target: 1},
		"refusing": {Refused: 2, Error: "broken"}, "balanced": {Refused: 1},
	} {
		if r := newShardMemberRow(m); r.State != want || r.Probation != m.Probation || r.Refused != m.Refused {
			t.Errorf("%+v is shown as %+v, want the state %s", m, r, want)
		}
	}
}

func testListHasShardsOnCassandra(t *testing.T) {
	c, fake, db := shardsOnCassandra(t)
	own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "locker", AllowSingleReplica: true})
	testutil.Must(t, err)
	hold(t, own, "job")
	m := c.join("worker", shard.Config{Name: "orders", Size: 3, MaxShards: 2}, func(ctx context.Context, number int, t *ownership.Tenure) error {
		if number == 1 {
			return errors.New("broken")
		}
		return idle(ctx, number, t)
	})
	c.await(`^RESOURCE.*\njob .*\norders/0 +worker#\w+ +\d+\norders/1 .* \d+ \(failing\)\n$`, "list")
	for prefix, rows := range map[string]int{"j": 1, "ord": 2, "orders/": 2, "orders/1": 1, "orders/2": 0, "ordersx": 0} {
		if out := c.want(0, "", "list", prefix, "--json"); strings.Count(out, "\n") != rows {
			t.Errorf("want %d rows with the prefix %s:\n%s", rows, prefix, out)
		}
	}
	testutil.Must(t, m.Close(t.Context()))

	for _, table := range []string{"tenure_shards", "tenure_hints"} {
		fake.Inject(cqlfake.Fault{Table: table, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no SELECT permission"}})
		c.await(`(?s)shards are not listed.*no SELECT permission.*job`, "list")
		c.want(0, "shard sets were not checked", "revoke", "orders/0")
		fake.Heal()
	}
	fake.Inject(cqlfake.Fault{Table: "tenure_shards", Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeOverloaded, Message: "overloaded"}})
	c.wantTimeout(1, "locker#", "list")
	fake.Heal()
	for _, cql := range []string{"DROP TABLE app.tenure_shards", "DROP TABLE app.tenure_hints", "DELETE FROM app.tenure_meta WHERE id = 'shards' IF EXISTS"} {
		testutil.Must(t, db.Query(cql).Exec())
	}
	c.await(`^RESOURCE.*\njob .*\n$`, "list")
}
