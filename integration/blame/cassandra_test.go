//go:build linux

package blame_test

import (
	"context"
	"net"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// dialOnly connects to one address, whichever node is wanted.
type dialOnly string

func (d dialOnly) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, string(d))
}

const cassandraTimeout = 30 * time.Second

func TestCassandra(t *testing.T) {
	node := cluster.Cassandra{}.ForTest(t).Addresses()[0]
	path, err := faultproxy.NewBalancer(net.JoinHostPort(node, "9042"))
	testutil.Must(t, err)
	defer path.Down()
	dialer := dialOnly(proxy(t, path.Address()))

	config := gocql.NewCluster(node)
	config.Dialer, config.Timeout, config.ConnectTimeout = dialer, cassandraTimeout, cassandraTimeout
	session, err := config.CreateSession()
	testutil.Must(t, err)
	defer session.Close()
	configV2 := v2.NewCluster(node)
	configV2.Dialer, configV2.Timeout, configV2.ConnectTimeout = dialer, cassandraTimeout, cassandraTimeout
	sessionV2, err := configV2.CreateSession()
	testutil.Must(t, err)
	defer sessionV2.Close()

	const byKey = "SELECT * FROM system.local WHERE key = ?"
	drivers := []func(statement string, args ...any) error{
		func(statement string, args ...any) error { return session.Query(statement, args...).Exec() },
		func(statement string, args ...any) error { return sessionV2.Query(statement, args...).Exec() },
	}
	want := func(text string) {
		t.Helper()
		for _, query := range drivers {
			wantOutage(t, text, func() error { return query(byKey, "local") })
		}
	}
	for _, query := range drivers {
		wantRecord(t, query(byKey, ""))
		for _, mistake := range []error{query("SELECT * FROM system.missing"), query(byKey, 1.5)} {
			if mistake == nil || causeOf(mistake) != blame.Outage {
				t.Errorf("the record is blamed for a mistake in the program: %v", mistake)
			}
		}
	}
	path.Down()
	want("no hosts available")
	session.Close()
	sessionV2.Close()
	want("session has been closed")
}
