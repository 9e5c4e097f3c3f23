package cassandra

import (
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func withEmptyCluster(t *testing.T, test func(*testing.T, *cqlfake.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		test(t, cqlfake.Start(t, cqlfake.Options{Nodes: 3}))
	})
}

func TestUnansweredCreateStaysOnItsNode(t *testing.T) {
	for name, fault := range map[string]cqlfake.Fault{
		"lost response": {Answer: cqlfake.NoAnswer, Apply: true},
		"lost request":  {Answer: cqlfake.NoAnswer},
		"slow node":     {Delay: 3 * time.Second, Times: 3},
	} {
		t.Run(name, func(t *testing.T) {
			withEmptyCluster(t, func(t *testing.T, fake *cqlfake.Cluster) {
				for _, subject := range []string{"KEYSPACE", cqlname.OwnershipTable, cqlname.JobTable, cqlname.JournalTable} {
					fault.Statement = regexp.MustCompile("^CREATE [^(]*" + subject)
					fake.Inject(fault)
				}
				var mu sync.Mutex
				coordinators := map[*cqlfake.Node]bool{}
				fake.Observe(func(r cqlfake.Request) {
					if len(r.Statements) > 0 && strings.HasPrefix(r.Statements[0].Text, "CREATE") {
						mu.Lock()
						defer mu.Unlock()
						coordinators[r.Node] = true
					}
				})
				cluster := fake.ClusterConfig()
				cluster.Timeout = 600 * time.Millisecond
				c := openClient(t, cluster, testConfig())
				execute(t, c.Session(), "/* not counted */ CREATE TABLE app.plain (k text PRIMARY KEY)")
				_, err := c.Journal(t.Context(), "plain")
				mu.Lock()
				defer mu.Unlock()
				if err != nil || len(coordinators) != 1 {
					t.Errorf("%v, with %d coordinators", err, len(coordinators))
				}
			})
		})
	}
}

// Behind a proxy, a session cannot address the first coordinator.
func TestUnansweredCreateIsNotSentToAnyNode(t *testing.T) {
	for _, applied := range []bool{true, false} {
		behindProxy(t, cqlfake.Options{Nodes: 3}, func(t *testing.T, network *proxiedNetwork) {
			fake := network.fake
			session, err := Connect(t.Context(), network.clusterConfig(), testConfig())
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			network.outage(time.Second) // From now on, the session knows no node at the proxy's address.
			time.Sleep(time.Minute)
			lost := fake.Inject(cqlfake.Fault{Statement: regexp.MustCompile("^CREATE [^(]*" + cqlname.OwnershipTable), Answer: cqlfake.NoAnswer, Apply: applied, Times: -1})
			err = CreateSchema(t.Context(), session, testConfig())
			if (err == nil) != applied || errors.Is(err, ownership.ErrUnknown) == applied || lost.Hits() != 1 {
				t.Errorf("applied: %v; got %v after %d requests", applied, err, lost.Hits())
			}
		})
	}
}
