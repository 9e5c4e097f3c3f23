package cassandra

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// CreateSchema does not look at Timing: a wrong one is for New to refuse, by its name.
func TestCreateSchemaUnderAnyTiming(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		s := fakeSession(t, 3, cfg)
		cfg.Timing.TTL = 15 // of nothing
		if err := CreateSchema(t.Context(), s, cfg); err != nil {
			t.Error(err)
		}
		_, err := New(t.Context(), s, cfg)
		wantFaults(t, err, "Timing.TTL is 15ns")
	})
}

// Many create the schema for the first time at once.
func TestCreateSchemaAtOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		s := fakeSession(t, 3, cfg)
		var wg sync.WaitGroup
		errs := make([]error, 8)
		for i := range errs {
			wg.Go(func() { errs[i] = CreateSchema(t.Context(), s, cfg) })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	})
}

// A replica that has not heard of a new table yet is waited for, but not for ever.
func TestReplicaBehindTheSchema(t *testing.T) {
	for times, want := range map[int]bool{10: true, -1: false} {
		synctest.Test(t, func(t *testing.T) {
			testutil.Linger(t)
			c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), testConfig()
			s := session(t, c, cfg)
			behind := c.Inject(cqlfake.Fault{Table: "app.tenure_meta", Times: times, Err: &cqlfake.Error{Code: gocql.ErrCodeReadFailure,
				Message: "Operation failed - received 1 responses and 1 failures: INCOMPATIBLE_SCHEMA from /127.0.0.1:7000"}})
			began := time.Now()
			err := CreateSchema(t.Context(), s, cfg)
			if took := time.Since(began); (err == nil) != want || took > cqlclient.SchemaTimeout+2*time.Second || behind.Hits() < 10 {
				t.Errorf("%d times: after %v and %d requests: %v", times, took, behind.Hits(), err)
			}
		})
	}
}

// The keyspace is made when its replication fits the nodes, and not before.
func TestCreateSchemaReplication(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		s := fakeSession(t, 2, cfg)
		wantFaults(t, CreateSchema(t.Context(), s, cfg), `Replication is "datacenter1": 3: it must be at most 2, the number of nodes there; lower it, or add nodes first`)
		wantFaults(t, CreateSchema(t.Context(), fakeSession(t, 1, cfg), cfg), "use 1 and set AllowSingleReplica in the Config of every process")
		cfg.Replication = map[string]int{"datacenter1": 2, "elsewhere": 1}
		wantFaults(t, CreateSchema(t.Context(), s, cfg), `Replication is "elsewhere": 1: it must name data centres that have nodes; use datacenter1`)
		_, err := New(t.Context(), s, cfg)
		wantFaults(t, err, "keyspace app: it does not exist") // nothing is half done
		if err := checker(func(c *Config) { c.Replication = cfg.Replication }).checkReplication(nil); err != nil {
			t.Errorf("%v, with no node known", err)
		}
	})
}

func TestCreateSchemaWaitsForALaggingCoordinator(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.c.Inject(cqlfake.Fault{Table: cqlname.MetaTable, Times: 5, Err: &cqlfake.Error{Code: cqlfake.CodeInvalid, Message: "table tenure_meta does not exist"}})
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
		s.c.Inject(cqlfake.Fault{Table: cqlname.MetaTable, Times: 5, Err: &cqlfake.Error{Code: cqlfake.CodeServer, Message: "java.lang.IllegalArgumentException: Unknown CF 1"}})
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
		s.dropShardTables()
		s.c.Inject(cqlfake.Fault{Table: cqlname.MetaTable, Times: 5, Err: &cqlfake.Error{Code: cqlfake.CodeReadFailure, Message: "Operation failed - received 1 responses and 1 failures: UNKNOWN"}})
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
	})
}
