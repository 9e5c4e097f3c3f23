package cassandra

import (
	"context"
	"errors"
	"io"
	"log"
	"maps"
	"net"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// onEmptyCluster runs a test in virtual time, on nodes that have no keyspace.
func onEmptyCluster(t *testing.T, nodes int, test func(t *testing.T, cluster *gocql.ClusterConfig)) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		cluster := cqlfake.Start(t, cqlfake.Options{Nodes: nodes}).ClusterConfig()
		cluster.Logger = log.New(io.Discard, "", 0)
		test(t, cluster)
	})
}

func openClient(t *testing.T, cluster *gocql.ClusterConfig, cfg Config) *Client {
	t.Helper()
	c, err := Open(t.Context(), cluster, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func developmentConfig() Config { return Config{Keyspace: "app", Owner: "a", AllowSingleReplica: true} }

func TestDevelopmentReplication(t *testing.T) {
	var nodes []Node
	for _, dc := range "abbcccddddd" {
		nodes = append(nodes, Node{DataCenter: string(dc)})
	}
	want := map[string]int{"a": 1, "b": 1, "c": 3, "d": 3}
	if got := developmentReplication(nodes); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRefusedOpenCreatesNothing(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		for want, cfg := range map[string]Config{
			"for development, AllowSingleReplica": {Keyspace: "app", Owner: "a"},
			"it has one replica":                  {Keyspace: "app", Owner: "a", Replication: map[string]int{"datacenter1": 1}},
			"Owner":                               {Keyspace: "app", AllowSingleReplica: true},
			"Keyspace":                            {Owner: "a", AllowSingleReplica: true},
		} {
			c, err := Open(t.Context(), cluster, cfg)
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if err := c.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		session, err := Connect(t.Context(), cluster, developmentConfig())
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		if s, err := newAdmin(session, developmentConfig().withDefaults()).readCluster(t.Context()); err != nil || s.keyspace.Found {
			t.Errorf("the keyspace exists: %t, %v", s.keyspace.Found, err)
		}
		if _, err := Open(t.Context(), nil, developmentConfig()); !errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("without a cluster: %v", err)
		}
	})
}

func TestOpenCreatesTheSessionsKeyspace(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		cluster.Keyspace = "app"
		cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy()) // It panics if it is shared.
		c := openClient(t, cluster, developmentConfig())
		execute(t, c.Session(), "SELECT id FROM "+cqlname.MetaTable)
	})
}

func TestOpenCompletesAnInterruptedSchema(t *testing.T) {
	for _, damage := range []string{"DROP TABLE app." + cqlname.JobTable, "DROP TABLE app." + cqlname.SessionTable, "TRUNCATE app." + cqlname.MetaTable} {
		onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
			execute(t, openClient(t, cluster, developmentConfig()).Session(), damage)
			c := openClient(t, cluster, developmentConfig())
			if row, err := newAdmin(c.Session(), c.cfg).readSetupRow(t.Context(), readAll(t, c), allTables, shardsMetaID); row == nil {
				t.Errorf("the schema is incomplete after %s: %v", damage, err)
			}
		})
	}
}

func readAll(t *testing.T, c *Client) clusterInfo {
	s, err := newAdmin(c.Session(), c.cfg).readCluster(t.Context(), allTables...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOpenRefusesOtherSettings(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		cfg := developmentConfig()
		openClient(t, cluster, cfg)
		cfg.Buckets = 4
		_, err := Open(t.Context(), cluster, cfg)
		if err == nil || !strings.Contains(err.Error(), "Buckets") {
			t.Error(err)
		}
	})
}

// A field that the configurations share must be copied, or a fence could use another consistency level than its owner.
func TestDerivedConfigs(t *testing.T) {
	cfg := Config{
		Keyspace: "app", Serial: gocql.LocalSerial, DataCenter: "east", AllowSingleReplica: true,
		Hooks: ownership.Hooks{ownership.NewLogHook(nil)}, Timing: ownership.Timing{RequestTimeout: time.Second},
	}
	for _, derived := range []reflect.Value{reflect.ValueOf(cfg.FenceConfig("t")), reflect.ValueOf(cfg.JournalConfig("t"))} {
		for field, got := range derived.Fields() {
			want := reflect.ValueOf(cfg).FieldByName(field.Name)
			if !want.IsValid() {
				want = reflect.ValueOf(cfg.Timing).FieldByName(field.Name)
			}
			if want.IsValid() && (want.IsZero() || !reflect.DeepEqual(got.Interface(), want.Interface())) {
				t.Errorf("%v.%s is %v, want %v", derived.Type(), field.Name, got, want)
			}
		}
	}
	if got := cfg.FenceConfig("other.t"); got.Keyspace != "other" || got.Table != "t" {
		t.Errorf("other.t is the table %q in %q", got.Table, got.Keyspace)
	}
}

func TestWorkCommitsWhileTheClientCloses(t *testing.T) {
	onEmptyCluster(t, 3, func(t *testing.T, cluster *gocql.ClusterConfig) {
		c := openClient(t, cluster, testConfig())
		if err := c.ChangeSchema(t.Context(), shelfTable, AddColumns("app", "shelf")); err != nil {
			t.Fatal(err)
		}
		f, err := c.Fence(t.Context(), "shelf")
		if err != nil {
			t.Fatal(err)
		}
		leading := make(chan struct{})
		var verdict fence.Verdict
		var all sync.WaitGroup
		all.Go(func() {
			_ = ownership.Run(t.Context(), c, "leader", func(ctx context.Context, tenure *ownership.Tenure) error {
				w, err := f.TakeOver(ctx, tenure, "a")
				close(leading)
				if err != nil {
					return err
				}
				<-ctx.Done()
				impatient, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_ = c.Close(impatient) // A second call that gives up must leave the session open.
				verdict, err = w.Write(tenure.CommitContext(), CQL(`INSERT INTO app.shelf (id, k) VALUES (?, ?)`, "a", 1))
				return err
			})
		})
		<-leading
		err = c.Close(t.Context())
		all.Wait()
		if err != nil || verdict != fence.Accepted || !c.Session().Closed() {
			t.Errorf("Close returned %v, the last write was %v, and the session is closed: %t", err, verdict, c.Session().Closed())
		}
	})
}

type refusingDialer struct{}

func (refusingDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, syscall.ECONNREFUSED
}

// The bubble also fails if a refused session leaves goroutines behind.
func TestOpenAgainWithTheSamePolicy(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
		booting := *cluster
		booting.HostDialer = nil
		booting.Dialer = refusingDialer{}
		if _, err := Open(t.Context(), &booting, developmentConfig()); err == nil {
			t.Fatal("Open succeeded without a node")
		}
		c := openClient(t, cluster, developmentConfig())
		_, err := Open(t.Context(), cluster, developmentConfig())
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "make a new policy") {
			t.Errorf("a second session with one policy: %v", err)
		}
		execute(t, c.Session(), "SELECT id FROM app."+cqlname.MetaTable)
	})
}

func TestErrorsAboutTheSchemaNameARemedy(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		ctx := t.Context()
		c := openClient(t, cluster, developmentConfig())
		const create = "CREATE TABLE app.myTable (k int PRIMARY KEY)"
		if err := c.ChangeSchema(ctx, create); err != nil {
			t.Fatal(err)
		}
		_, journal := c.Journal(ctx, "myTable")
		_, fence := c.Fence(ctx, "myTable")
		for want, err := range map[string]error{
			`NewJournal: the name of the table is "myTable": it must be written as the server stores it; use "mytable"`: journal,
			`NewFence: the name of the table is "myTable": it must be written as the server stores it; use "mytable"`:   fence,
			"add IF NOT EXISTS": c.ChangeSchema(ctx, create),
			"check the name":    c.ChangeSchema(ctx, "CREATE TABLE other.t (k int PRIMARY KEY)"),
		} {
			if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, ownership.ErrUnknown) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestClientPassesItsSettingsToFencesWithOperationIDs(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		ctx := t.Context()
		cfg := developmentConfig()
		cfg.Serial, cfg.DataCenter, cfg.Hooks = gocql.LocalSerial, "datacenter1", ownership.Hooks{&warnings{}}
		c := openClient(t, cluster, cfg)
		err := c.ChangeSchema(ctx, "CREATE TABLE app.t (id text, k text, PRIMARY KEY (id, k))", AddColumns("app", "t"), AddOperationColumns("app", "t"),
			"CREATE TABLE app.plain (k text PRIMARY KEY)")
		if err != nil {
			t.Fatal(err)
		}
		f, fenceErr := c.FenceWith(ctx, FenceConfig{Table: "app.t", Retention: time.Hour})
		j, journalErr := c.JournalWith(ctx, JournalConfig{Tables: []string{"plain"}, Retention: time.Hour})
		if err := errors.Join(fenceErr, journalErr); err != nil {
			t.Fatal(err)
		}
		for _, got := range []FenceConfig{f.cfg, j.log.cfg} {
			want := c.cfg.FenceConfig(got.Table)
			want.Retention, want.MaxWriteBytes, got.OperationKey = time.Hour, got.MaxWriteBytes, nil
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		stamp := fence.Stamp{Resource: "r", Token: 1}
		fenced, fenceErr := f.TakeOverAs(ctx, stamp, "a")
		journaled, journalErr := j.TakeOverAs(ctx, stamp, "a")
		if err := errors.Join(fenceErr, journalErr); err != nil {
			t.Fatal(err)
		}
		for _, want := range []fence.Verdict{fence.Accepted, fence.Duplicate} {
			first, fenceErr := fenced.Do(ctx, Operation{ID: "1", Statements: []Statement{CQL("INSERT INTO t (id, k) VALUES ('a', 'b')")}})
			second, journalErr := journaled.Do(ctx, Operation{ID: "1", Statements: []Statement{CQL("INSERT INTO plain (k) VALUES ('b')")}})
			if first != want || second != want {
				t.Errorf("got %v (%v) and %v (%v), want %v", first, fenceErr, second, journalErr, want)
			}
		}
	})
}

func TestSchemaChangeWithoutAResponseIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		fake := cqlfake.Start(t, cqlfake.Options{Nodes: 1})
		c := openClient(t, fake.ClusterConfig(), developmentConfig())
		fake.Inject(cqlfake.Fault{Statement: regexp.MustCompile("^CREATE"), Answer: cqlfake.NoAnswer, Apply: true})
		if err := c.ChangeSchema(t.Context(), shelfTable); !errors.Is(err, ownership.ErrUnknown) {
			t.Error(err)
		}
	})
}

// synctest fails the test if gocql's heartbeat goroutine remains.
func TestSessionThatClosesAtOnceLeavesNoGoroutine(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		for range 200 {
			session, err := Connect(t.Context(), cluster, developmentConfig())
			if err != nil {
				t.Fatal(err)
			}
			session.Close()
		}
	})
}
