package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// refused fails the test unless New refuses cfg, naming all parts.
func refused(t *testing.T, s *gocql.Session, cfg cassandra.Config, parts ...string) {
	t.Helper()
	own, err := cassandra.New(t.Context(), s, cfg)
	if err == nil {
		_ = own.Close(t.Context())
	}
	contains(t, err, parts...)
}

// Many processes create the schema at once, and once more later.
func TestCreateSchemaConcurrently(t *testing.T) {
	testutil.FullOnly(t)
	cfg := blank(t)
	const processes = 6
	var wg sync.WaitGroup
	errs := make([]error, processes)
	for i := range processes {
		s := connect(t, cfg)
		wg.Go(func() { errs[i] = cassandra.CreateSchema(t.Context(), s, cfg) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	s := connect(t, cfg)
	if err := cassandra.CreateSchema(t.Context(), s, cfg); err != nil {
		t.Fatal(err)
	}
	if err := openObserver(t, s, cfg); err != nil {
		t.Fatal(err)
	}
	own, err := cassandra.New(t.Context(), s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	before := time.Now().Add(-time.Second).UnixMicro()
	tenure, err := own.Acquire(t.Context(), "it works")
	if err != nil || int64(tenure.Token()) < before {
		t.Fatalf("%v, token %v", err, tenure.Token())
	}
	if err := errors.Join(tenure.Release(t.Context()), own.Close(t.Context())); err != nil {
		t.Fatal(err)
	}

	t.Run("who disagrees is refused", func(t *testing.T) {
		other := cfg
		other.Buckets = 8
		refused(t, s, other, "Buckets", "it is 8; it must be 0", "use the same value in every process")
		other.Serial, other.DataCenter = gocql.LocalSerial, dataCenter
		pinned := connect(t, other)
		refused(t, pinned, other, "Buckets", "it is LOCAL_SERIAL; it must be SERIAL", "DataCenter")
		if err := cassandra.CreateSchema(t.Context(), pinned, other); err == nil {
			t.Error("CreateSchema of another agreement succeeded")
		}
	})
	t.Run("a foreign session, and one for another data centre", func(t *testing.T) {
		other := cfg
		other.Serial, other.DataCenter = gocql.LocalSerial, dataCenter
		foreign, err := plain(server().ForTest(t)).CreateSession()
		if err != nil {
			t.Fatal(err)
		}
		defer foreign.Close()
		refused(t, foreign, cfg, "not from Open, Connect or Configure")
		refused(t, s, other, `it was configured for data centre ""`)
	})
	t.Run("formats", func(t *testing.T) {
		format := func(n int) {
			if err := s.Query(fmt.Sprintf("UPDATE %s.tenure_meta SET format = ? WHERE id = 'tenure' IF EXISTS", cfg.Keyspace), n).Exec(); err != nil {
				t.Fatal(err)
			}
		}
		format(2)
		refused(t, s, cfg, "format of the tables", "it is 2", "update this process")
		contains(t, openObserver(t, s, cfg), "update this process")
		format(0)
		refused(t, s, cfg, "it is 0", "check the keyspace")
		contains(t, openObserver(t, s, cfg), "check the keyspace")
		format(1)
	})
	t.Run("all faults of the tables at once", func(t *testing.T) {
		for _, cql := range []string{
			"ALTER TABLE %s.tenure_ownership WITH default_time_to_live = 60",
			"ALTER TABLE %s.tenure_ownership DROP attempt",
			"ALTER TABLE %s.tenure_session RENAME id TO ident",
			"DROP TABLE %s.tenure_meta",
		} {
			if err := s.Query(fmt.Sprintf(cql, cfg.Keyspace)).Exec(); err != nil {
				t.Fatal(err)
			}
		}
		refused(t, s, cfg, "column attempt is missing", "column id is missing", "tenure_meta: it does not exist", "run CreateSchema")
	})
}

func TestNewOnNothing(t *testing.T) {
	cfg := blank(t)
	s := connect(t, cfg)
	many := cfg
	many.Replication = map[string]int{dataCenter: len(server().ForTest(t).Addresses()) + 1}
	contains(t, cassandra.CreateSchema(t.Context(), s, many), "Replication is", "the number of nodes there")
	refused(t, s, cfg, "keyspace "+cfg.Keyspace+": it does not exist", "run CreateSchema with Replication")
	without := cfg
	without.Replication = nil
	contains(t, cassandra.CreateSchema(t.Context(), s, without), "keyspace "+cfg.Keyspace+" is missing", "set Replication")
	single := cfg
	single.Replication, single.AllowSingleReplica = map[string]int{dataCenter: 1}, false
	contains(t, cassandra.CreateSchema(t.Context(), s, single), "it has one replica", "AllowSingleReplica")
	refused(t, s, single, "it does not exist") // nothing was half done
	single.AllowSingleReplica = true
	if err := cassandra.CreateSchema(t.Context(), s, single); err != nil {
		t.Fatal(err)
	}
	single.AllowSingleReplica = false
	refused(t, s, single, "it has one replica", "AllowSingleReplica")
	s.Close()
	refused(t, s, cfg, "the gocql session is closed", "close the session last")
}

func TestConnectErrors(t *testing.T) {
	server().ForTest(t)
	cfg := cassandra.Config{Keyspace: "nobody_is_here", Owner: "tester"}
	unused, err := net.Listen("tcp", "127.0.99.254:0")
	if err != nil {
		t.Fatal(err)
	}
	unused.Close()
	cl := gocql.NewCluster(unused.Addr().String())
	cl.ConnectTimeout = time.Second
	_, err = cassandra.Connect(t.Context(), cl, cfg)
	contains(t, err, "127.0.99.254", "no node answers", "check that Cassandra is up")

	missing := plain(server().ForTest(t))
	missing.Keyspace = "nobody_is_here"
	_, err = cassandra.Connect(t.Context(), missing, cfg)
	contains(t, err, "check that the keyspace exists")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := cassandra.Connect(ctx, plain(server().ForTest(t)), cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("%v; want the end of the context", err)
	}
}

// Logins and permissions: what is missing is named, with what to grant.
func TestPermissions(t *testing.T) {
	secured := cluster.Cassandra{Nodes: 1, Auth: true}
	c := secured.ForTest(t)
	cfg := cassandra.Config{
		Keyspace: fresh("secured"), Owner: "tester", Replication: map[string]int{dataCenter: 1}, AllowSingleReplica: true,
	}
	login := func(user, password string) (*gocql.Session, error) {
		cl := plain(c)
		cl.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
		s, err := cassandra.Connect(t.Context(), cl, cfg)
		if err == nil {
			t.Cleanup(s.Close)
		}
		return s, err
	}
	_, err := login("cassandra", "wrong")
	contains(t, err, "the login failed", "check the user and password")

	user, password := c.Credentials()
	super, err := login(user, password)
	if err != nil {
		t.Fatal(err)
	}
	if err := cassandra.CreateSchema(t.Context(), super, cfg); err != nil {
		t.Fatal(err)
	}
	worker := fresh("worker")
	grant := func(cql string) {
		if err := super.Query(cql).Exec(); err != nil {
			t.Fatal(err)
		}
	}
	grant("CREATE ROLE " + worker + " WITH PASSWORD = 'secret' AND LOGIN = true")
	s, err := login(worker, "secret")
	if err != nil {
		t.Fatal(err)
	}
	refused(t, s, cfg, "permission denied", "SELECT", "grant")
	grant("GRANT SELECT ON KEYSPACE " + cfg.Keyspace + " TO " + worker)
	own, err := cassandra.New(t.Context(), s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err = own.TryAcquire(ctx, "forbidden")
	contains(t, err, "permission denied", "MODIFY")
	if errors.Is(err, ownership.ErrUnknown) {
		t.Errorf("%v: what the server refuses is not unknown", err)
	}
	if err := own.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	grant("GRANT MODIFY ON KEYSPACE " + cfg.Keyspace + " TO " + worker)
	own, err = cassandra.New(t.Context(), s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	tenure, err := own.Acquire(t.Context(), "permitted")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(tenure.Release(t.Context()), own.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	other := cfg
	other.Keyspace = fresh("forbidden")
	contains(t, cassandra.CreateSchema(t.Context(), s, other), "permission denied", "CREATE")
	if strings.Contains(fmt.Sprint(err), "secret") {
		t.Error("an error shows the password")
	}
}

func openObserver(t *testing.T, s *gocql.Session, cfg cassandra.Config) error {
	o, err := cassandra.NewObserver(t.Context(), s, cfg)
	if err != nil {
		return err
	}
	return o.Close(t.Context())
}
