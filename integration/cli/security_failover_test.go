//go:build linux

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// A roleScenario says what a role does while contenders fail over. In a command, NAME stands for the lock or the shard set.
type roleScenario struct {
	contenders []startContender // They have the role, unless it has commands.
	reads      []string         // Commands that run at every stage.
	steers     []string         // Commands that run after the failover.
}

func roleScenarios(backend string) map[string]roleScenario {
	type all = []startContender
	inspect := []string{"list", "holder NAME", "members", "history NAME"}
	owners := all{runs(), leads(slotMode, false)}
	observed := all{leads(slotMode, false)}
	if backend == "kafka" {
		owners = observed
	}
	return map[string]roleScenario{
		"Observer":                 {contenders: observed, reads: inspect},
		"Operator":                 {contenders: observed, steers: []string{"revoke --yes NAME"}},
		"Owner":                    {contenders: owners},
		"Owner with a Fence":       {contenders: all{leads(slotMode, true)}},
		"Scheduled job":            {contenders: all{runs("--once-per=8760h"), schedules}},
		"Job status":               {contenders: all{schedules}, reads: []string{"status jobs", "status jobs NAME"}},
		"Job":                      {contenders: all{runs("--group=")}},
		"Queue owner":              {contenders: all{runs("--queue"), leads(queueMode, false)}},
		"Queue owner with a Fence": {contenders: all{leads(queueMode, true)}},
		"Queue observer":           {contenders: all{leads(queueMode, false)}, reads: inspect},
		"Queue operator":           {contenders: all{leads(queueMode, false)}, steers: []string{"revoke --yes NAME"}},
		"Shard member":             {contenders: all{ownsShards}},
		"Shard router":             {contenders: all{ownsShards}, reads: []string{"status shards NAME", "holder NAME/0"}},
		"Shard operator":           {contenders: all{ownsShards}, steers: []string{"move --yes NAME/0"}},
		"Fence or sink":            {contenders: all{sinks(colocated)}},
		"Keyed sink":               {contenders: all{sinks(keyed)}},
		"Journal or journal sink":  {contenders: all{sinks(journaled)}},
		"Journal status":           {contenders: all{sinks(journaled)}, reads: []string{"status journal"}},
		"Worker or sink":           {contenders: all{works(false)}},
		"Transactional Worker":     {contenders: all{works(true)}},
		"Sink status":              {contenders: all{works(false)}, reads: []string{"status sink"}},
		"Sink operator":            {contenders: all{works(false)}, steers: []string{"sink pause GROUP orders", "sink resume GROUP orders"}},
	}
}

// rolesOfRun are tested in a share. All roles together take five minutes.
var rolesOfRun = []string{"Owner", "Scheduled job", "Job", "Queue owner"}

func TestDocumentedRolesThroughAFailover(t *testing.T) {
	root := securedFixture(t)
	root.createLedger(t)
	root.exec(t, "%s", cassandra.AddColumns(root.name, "ledger"))
	root.exec(t, "%s", sink.AddColumns(root.name, "ledger"))
	root.exec(t, "%s", sink.CreateOffsetTable(root.name))
	_, err := root.admin.CreateTopics(t.Context(), 1, -1, nil, "orders", "receipts") // Another test may have created them.
	testutil.Must(t, err)
	background(t, func(ctx context.Context) (err error) {
		for err == nil && retry.Sleep(ctx, stepEvery) == nil {
			err = root.client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr()
		}
		return err
	})
	running := make(chan struct{}, 6)
	ledger := make(chan struct{}, 1) // Sinks share the table and the group.
	tests := map[string]func(*testing.T){}
	for i, backend := range backends {
		for j, r := range documentedRoles(t, []string{"SELECT", "Describe"}[i]) {
			tests[backend+"/"+r.name] = func(t *testing.T) {
				if !slices.Contains(rolesOfRun, r.name) {
					testutil.Soak(t)
				}
				turn := running
				if backend == "cassandra" && (strings.Contains(r.name, "sink") || strings.Contains(r.name, "Journal")) {
					turn = ledger
				}
				turn <- struct{}{}
				t.Cleanup(func() { <-turn })
				testRoleThroughAFailover(t, *root, backend, r, fmt.Sprintf("%s_%d", backend, j))
			}
		}
	}
	together(t, tests)
}

// testRoleThroughAFailover creates the user, and on Kafka a group, for one role.
func testRoleThroughAFailover(t *testing.T, root fixture, backend string, r role, user string) {
	scenario, ok := roleScenarios(backend)[r.name]
	if !ok {
		t.Fatal("the role has no scenario")
	}
	root.grantee = user
	restricted := stage{fixture: root, backend: backend, cassandraUser: "cassandra", kafkaUser: "admin", name: user}
	privileged := restricted
	if backend == "kafka" {
		root.name += user + "x" // No name is the prefix of another.
		root.createKafkaUser(t, user, kadm.ScramSha256)
		privileged.fixture = root
		privileged.name = "set"
		if strings.HasPrefix(r.name, "Queue") {
			privileged.groupSuffix = "-locks"
		}
		privileged.createTopicsOf(t, r.name)
		restricted = privileged
		restricted.kafkaUser = user
	} else {
		root.exec(t, "CREATE ROLE %s WITH LOGIN = true AND PASSWORD = '%[1]s'", user)
		restricted.cassandraUser = user
	}
	for _, p := range r.permissions {
		root.permit(t, backend, p, true)
	}
	tenure := restricted.connect(t).commands[backend]
	execute := func(commands []string) {
		for _, args := range commands {
			args = strings.NewReplacer("NAME", restricted.name, "GROUP", root.name).Replace(args)
			// A shard cannot move while the new member is joining or on probation.
			testutil.Await(t, patience, func() error { return tenure.start(t, strings.Fields(args)...).result() })
		}
	}
	contending := restricted
	if len(scenario.reads)+len(scenario.steers) > 0 {
		contending = privileged
	}
	for _, start := range scenario.contenders {
		failOver(t, func() *contender { return start(t, contending) }, func() { execute(scenario.reads) }, func() { execute(scenario.steers) })
		contending.name += "2"
	}
}

func (s stage) createTopicsOf(t *testing.T, role string) {
	f := s.connect(t)
	tenure := f.commands["kafka"]
	switch {
	case role == "Job":
		testutil.Must(t, tenure.start(t, "--group=", "schema", "apply", "--job", s.name).result())
	case strings.HasPrefix(role, "Shard"):
		testutil.Must(t, f.join(t, "kafka", "first", holdShard).Close(t.Context()))
	case strings.HasPrefix(role, "O"):
		testutil.Must(t, tenure.start(t, "schema", "apply", "--slots=4").result())
	default:
		testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), f.kafka("", nil), f.opts...))
	}
}

// failOver lets the working one of two contenders crash, and later lets its successor hand over to a third.
func failOver(t *testing.T, start func() *contender, read, steer func()) {
	first := start()
	awaitWork(t, 1, first)
	working, waiting := contend(t, first, start())
	read()
	working.crash()
	read()
	awaitWork(t, 1, waiting)
	read()
	third := start()
	contend(t, waiting, third)
	steer()
	working, waiting = contend(t, waiting, third)
	working.stop()
	awaitWork(t, 1, waiting)
	waiting.stop()
}

// contend waits until one of two has worked long enough for the other to have asked for the resource.
func contend(t *testing.T, a, b *contender) (working, waiting *contender) {
	if awaitWork(t, int64(3*time.Second/stepEvery), a, b) == a {
		return a, b
	}
	return b, a
}

// awaitWork returns the first contender that takes so many further steps.
func awaitWork(t *testing.T, steps int64, contenders ...*contender) (working *contender) {
	t.Helper()
	before := map[*contender]int64{}
	for _, c := range contenders {
		before[c] = c.steps()
	}
	testutil.Until(t, patience, "a contender works", func() bool {
		for _, c := range contenders {
			testutil.Must(t, c.failure())
			if c.steps() >= before[c]+steps {
				working = c
			}
		}
		return working != nil
	})
	return working
}
