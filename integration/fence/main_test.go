package fence

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestMain(m *testing.M) {
	// Most tests that run in parallel wait for requests to time out.
	cluster.DefaultParallel(6)
	os.Exit(cluster.Run(m))
}

var (
	fake = os.Getenv("TENURE_SERVER") == "fake"
)

// requestTimeout is that of fences behind proxies. On a busy machine newYard raises
// it; what is slower even then is unknown, and is settled like the rest.
var requestTimeout = 700 * time.Millisecond

// yard is a cluster with a fenced table, whose partitions are the places of tests.
type yard struct {
	addresses []string // host:port
	protocol  *faultproxy.CQL
	keyspace  string
	direct    *gocql.Session // past all proxies
	places    atomic.Int64
}

const table = "place"

func newYard(t testing.TB) *yard {
	t.Helper()
	y := &yard{protocol: faultproxy.NewCQL(), keyspace: fmt.Sprintf("fence_%d", time.Now().UnixMilli())}
	if fake {
		y.addresses = cqlfake.Start(t, cqlfake.Options{Nodes: 3, Listen: "127.0.85.1:0"}).Addresses()
	} else {
		for _, a := range (cluster.Cassandra{}).ForTest(t).Addresses() {
			if _, _, err := net.SplitHostPort(a); err != nil {
				a = net.JoinHostPort(a, "9042")
			}
			y.addresses = append(y.addresses, a)
		}
	}
	y.direct = y.connect(t, nil)
	y.create(t)
	if fake {
		requestTimeout = 150 * time.Millisecond
		return y
	}
	insert := fmt.Sprintf("INSERT INTO %s.%s (id, mark) VALUES (?, 'x') IF NOT EXISTS", y.keyspace, table)
	requestTimeout = cluster.Patience(700*time.Millisecond, 2*time.Second, func() {
		_ = y.direct.Query(insert, gocql.TimeUUID().String()).RetryPolicy(cqldriver.NoRetry).Exec()
	})
	t.Logf("requests may take %v", requestTimeout)
	return y
}

// create makes the table.
func (y *yard) create(t testing.TB) {
	t.Helper()
	for _, s := range []string{
		fmt.Sprintf("CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}", y.keyspace, min(max(len(y.addresses), 1), 3)),
		fmt.Sprintf("CREATE TABLE %s.%s (id text, mark text, times list<int>, PRIMARY KEY (id, mark))", y.keyspace, table),
		cassandra.AddColumns(y.keyspace, table),
		cassandra.AddOperationColumns(y.keyspace, table),
	} {
		if err := y.direct.Query(s).Exec(); err != nil {
			t.Fatal(err)
		}
	}
}

// connect opens a session, through proxies if there are any. It ends with the test.
func (y *yard) connect(t testing.TB, through *faultproxy.Network) *gocql.Session {
	t.Helper()
	c := gocql.NewCluster()
	for _, a := range y.addresses {
		host, port, _ := net.SplitHostPort(a)
		c.Hosts = append(c.Hosts, host)
		_, _ = fmt.Sscan(port, &c.Port)
	}
	c.Timeout, c.ConnectTimeout = time.Minute, 10*time.Second // a busy machine is slow at the schema
	c.NumConns = 1
	c.Logger = silent{}
	if user, password := os.Getenv("TENURE_TEST_CASSANDRA_USER"), os.Getenv("TENURE_TEST_CASSANDRA_PASSWORD"); user != "" {
		c.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	}
	if through != nil {
		c.Dialer = through
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s, err := cassandra.Connect(ctx, c, cassandra.Config{Keyspace: y.keyspace})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

type silent struct{}

func (silent) Print(...any)          {}
func (silent) Printf(string, ...any) {}
func (silent) Println(...any)        {}

// client is a process behind proxies of its own, so that its faults are its own.
type client struct {
	*yard
	net   *faultproxy.Network // nil: it has none
	fence *cassandra.Fence
}

func (y *yard) client(t testing.TB, proxies bool) *client {
	t.Helper()
	c := &client{yard: y}
	session, timeout := y.direct, 10*time.Second
	if proxies {
		var err error
		if c.net, err = faultproxy.New(y.protocol, y.addresses...); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.net.Close)
		session, timeout = y.connect(t, c.net), requestTimeout
	}
	var err error
	for range 10 { // on a busy machine a look can take longer than a request may
		c.fence, err = cassandra.NewFence(t.Context(), session, cassandra.FenceConfig{
			Keyspace: y.keyspace, Table: table, Retention: time.Hour, RequestTimeout: timeout})
		if err == nil {
			return c
		}
	}
	t.Fatal(err)
	return nil
}

// fresh returns a partition that nobody has used.
func (y *yard) fresh() string { return fmt.Sprintf("p%06d", y.places.Add(1)) }

// on restricts a rule to requests about a partition.
func on(id string, r faultproxy.Rule) faultproxy.Rule {
	r.Table = table
	r.If = func(q faultproxy.Request) bool {
		for _, st := range q.Statements {
			for _, v := range st.Values {
				if bytes.Equal(v, []byte(id)) {
					return true
				}
			}
		}
		return false
	}
	return r
}

// groups matches the batches that writers commit.
var groups = regexp.MustCompile(`SET fence_seq=`)

// owner writes marks to a partition: each adds to the list of its row, so that it
// shows how often it was made.
type owner struct {
	*cassandra.Writer
	y  *yard
	id string
}

func (c *client) takeOver(ctx context.Context, s fence.Stamp, id string) (*owner, error) {
	w, err := c.fence.TakeOverAs(ctx, s, id)
	if err != nil {
		return nil, err
	}
	return &owner{w, c.yard, id}, nil
}

func (o *owner) Write(ctx context.Context, op, effect string) (fence.Verdict, error) {
	st := cassandra.CQL(fmt.Sprintf("UPDATE %s.%s SET times = times + ? WHERE id = ? AND mark = ?", o.y.keyspace, table), []int{1}, o.id, effect)
	if op == "" {
		return o.Writer.Write(ctx, st)
	}
	return o.Do(ctx, cassandra.Operation{ID: op, Statements: []cassandra.Statement{st}})
}

func (o *owner) Read(ctx context.Context) (map[string]int, error) {
	return marks(o.Query(ctx, o.y.read(), o.id))
}

func (y *yard) read() string {
	return fmt.Sprintf("SELECT mark, times FROM %s.%s WHERE id = ?", y.keyspace, table)
}

// truth reads a partition linearizably, past the proxies and the library, however
// often the servers are too busy.
func (y *yard) truth(ctx context.Context, id string) (m map[string]int, err error) {
	for range 20 {
		try, cancel := context.WithTimeout(ctx, 10*time.Second)
		m, err = marks(y.direct.Query(y.read(), id).WithContext(try).Consistency(gocql.Consistency(gocql.Serial)).RetryPolicy(cqldriver.NoRetry))
		cancel()
		if err == nil || ctx.Err() != nil {
			return m, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil, fmt.Errorf("reading the truth: %w", err)
}

// marks returns how often each was made.
func marks(q *gocql.Query) (map[string]int, error) {
	iter := q.Iter()
	m := map[string]int{}
	var mark string
	var times []int
	for iter.Scan(&mark, &times) {
		if len(times) > 0 {
			m[mark] = len(times)
		}
		mark, times = "", nil
	}
	return m, iter.Close()
}
