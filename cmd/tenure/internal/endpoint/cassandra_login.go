package endpoint

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strconv"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// A frozen node must leave time for the other nodes. So a connection gets a third of the time to connect, between this minimum and
// the default of gocql.
const (
	minConnectTimeout = 4 * time.Second
	maxConnectTimeout = 11 * time.Second
)

// cassandraLogin opens each connection with the current credentials.
type cassandraLogin struct {
	Connection
	connectTimeout time.Duration
}

// CassandraCluster returns a configuration that reaches the nodes before ctx ends.
func (c Connection) CassandraCluster(ctx context.Context) *gocql.ClusterConfig {
	deadline, _ := ctx.Deadline()
	timeout := min(max(time.Until(deadline)/3, minConnectTimeout), maxConnectTimeout)
	return cassandraLogin{c, timeout}.newCluster()
}

func (l cassandraLogin) newCluster() *gocql.ClusterConfig {
	cluster := gocql.NewCluster(l.addresses...)
	_, port, _ := net.SplitHostPort(l.addresses[0])
	cluster.Port, _ = strconv.Atoi(port) // for the nodes that gocql discovers
	cluster.NumConns = 1
	cluster.PageSize = 0 // page_size_fail_threshold could refuse any other. Scans choose their own.
	cluster.ConnectTimeout = l.connectTimeout
	cluster.Logger = log.New(io.Discard, "", 0)
	cluster.HostDialer = l
	if l.endpoint.user != "" {
		cluster.AuthProvider = l.authenticator
	}
	return cluster
}

// DialHost implements [gocql.HostDialer].
func (l cassandraLogin) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	dial := l.endpoint.dialer(l.connectTimeout)
	conn, err := dial(ctx, "tcp", cqldriver.Address(host))
	if err != nil {
		return nil, err
	}
	return gocql.WrapTLS(ctx, conn, cqldriver.TLSAddress(host), l.tlsConfig())
}

func (l cassandraLogin) authenticator(*gocql.HostInfo) (gocql.Authenticator, error) {
	return gocql.PasswordAuthenticator{Username: l.endpoint.user, Password: l.currentPassword(l.try)}, nil
}

// try logs in with a session of its own. gocql flattens the error of a session, so the result comes from its connections.
func (l cassandraLogin) try(ctx context.Context, password string) error {
	result := make(loginResult, 1)
	cluster := l.newCluster()
	cluster.AuthProvider = nil
	cluster.Authenticator = gocql.PasswordAuthenticator{Username: l.endpoint.user, Password: password}
	cluster.ConnectObserver = result
	cluster.DisableInitialHostLookup = true
	cluster.ProtoVersion = 4 // Discovery would cost another login.
	go func() {
		session, err := cluster.CreateSession()
		result.offer(err)
		if err == nil {
			session.Close()
		}
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// loginResult receives the first answer of a node to a login.
type loginResult chan error

// ObserveConnect implements [gocql.ConnectObserver].
func (r loginResult) ObserveConnect(c gocql.ObservedConnect) {
	switch refusal, answered := cqlerror.AsServer(c.Err); {
	case c.Err == nil:
		r.offer(nil)
	case answered && refusal.Code() == gocql.ErrCodeCredentials:
		r.offer(fmt.Errorf("%w: %w", errLoginRefused, c.Err))
	}
}

func (r loginResult) offer(err error) {
	select {
	case r <- err:
	default:
	}
}
