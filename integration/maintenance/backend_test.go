//go:build linux

package maintenance

import (
	"context"
	"log/slog"
	"net"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A backend is Cassandra or Kafka, as an application uses it.
type backend interface {
	// port is where the servers listen for clients.
	port() string
	// open does what a process does at its start, which includes the creation of missing tables or topics.
	open(ctx context.Context, s settings) (*client, error)
	// readBack returns the id of every stored write of a service, once for each copy.
	readBack(ctx context.Context, hosts []string, s service) ([]writeID, error)
}

// A service is the name that the processes of one fleet share.
type service string

func (s service) leader() string { return string(s) + "-leader" }
func (s service) lock() string   { return string(s) + "-lock" }

// settings are what a process is started with.
type settings struct {
	route
	service service
	owner   string
	hooks   ownership.Hooks
	log     *slog.Logger // for the driver
}

// A route is how a process reaches the servers.
type route struct {
	contactPoints []string
	dial          dialFunc // nil for the driver's own
	noHostLookup  bool     // gocql's DisableInitialHostLookup
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext implements gocql.Dialer.
func (f dialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}

// A client is what a process has opened.
type client struct {
	ownership.Ownership
	shards   shard.Backend
	takeOver func(context.Context, *ownership.Tenure) (writer, error)
}

// A writer makes the fenced writes of one tenure.
type writer struct {
	write  func(context.Context, writeID) (fence.Verdict, error)
	settle func(context.Context, error) (fence.Verdict, error)
}
