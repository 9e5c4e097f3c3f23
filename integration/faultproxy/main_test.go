package faultproxy_test

import (
	"context"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

func TestMain(m *testing.M) {
	// gocql's own end by their own timers after a session is closed.
	goleak.VerifyTestMain(m,
		goleak.IgnoreTopFunction("time.Sleep"),
		goleak.IgnoreAnyFunction("github.com/gocql/gocql.(*Session).handleSchemaEvent"),
		goleak.IgnoreAnyFunction("github.com/gocql/gocql.(*Session).handleNodeEvent"),
		goleak.IgnoreAnyFunction("github.com/gocql/gocql.(*hostConnPool).fill"),
		goleak.IgnoreAnyFunction("github.com/gocql/gocql.(*eventDebouncer).flusher"))
}

type silent struct{}

func (silent) Print(...any)          {}
func (silent) Printf(string, ...any) {}
func (silent) Println(...any)        {}

// bed is a fake cluster behind proxies, a client that goes through them and one
// that does not.
type bed struct {
	server *cqlfake.Cluster
	net    *faultproxy.Network
	client *gocql.Session
	direct *gocql.Session
}

const clientTimeout = 300 * time.Millisecond

func newBed(t testing.TB, opts cqlfake.Options) *bed {
	t.Helper()
	opts.Listen = "127.0.83.1:0"
	b := &bed{server: cqlfake.Start(t, opts)}
	var err error
	if b.net, err = faultproxy.New(faultproxy.NewCQL(), b.server.Addresses()...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.net.Close)
	b.direct = b.connect(t, nil)
	for _, s := range []string{
		"CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
		"CREATE TABLE k.t (p int, c int, s text STATIC, v text, PRIMARY KEY (p, c))",
	} {
		if err := b.direct.Query(s).Exec(); err != nil {
			t.Fatal(err)
		}
	}
	b.client = b.connect(t, b.net)
	return b
}

func (b *bed) connect(t testing.TB, through *faultproxy.Network) *gocql.Session {
	t.Helper()
	cfg := b.server.ClusterConfig()
	cfg.Logger = silent{}
	cfg.Timeout = clientTimeout
	cfg.ReconnectInterval = 50 * time.Millisecond
	cfg.NumConns = 1
	cfg.PoolConfig.HostSelectionPolicy = gocql.RoundRobinHostPolicy()
	if through != nil {
		cfg.Dialer = through
	}
	s, err := cfg.CreateSession()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// insert is the request of most tests: a compare-and-set.
func (b *bed) insert(ctx context.Context, p int, v string) (applied bool, err error) {
	return b.client.Query("INSERT INTO k.t (p, c, v) VALUES (?, 1, ?) IF NOT EXISTS", p, v).
		WithContext(ctx).RetryPolicy(cqldriver.NoRetry).MapScanCAS(map[string]any{})
}

// stored returns what is in the table, read past the proxies.
func (b *bed) stored(t testing.TB, p int) string {
	t.Helper()
	var v string
	err := b.direct.Query("SELECT v FROM k.t WHERE p = ?", p).Consistency(gocql.Consistency(gocql.Serial)).Scan(&v)
	if err != nil && err != gocql.ErrNotFound {
		t.Fatal(err)
	}
	return v
}

// wait bounds a wait in a test.
func wait(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}
