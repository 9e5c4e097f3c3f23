package backend

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
)

// Env holds the console and the global flags of one invocation.
type Env struct {
	*console.Console
	Cassandra, Kafka     *endpoint.Endpoint
	Backend              string // The name of the chosen endpoint, or "".
	Keyspace, DataCenter string
	Group, ClaimsTopic   string
	Owner                string
	TTL, LockDelay       time.Duration
	TokenFloor           int64
	AllowSingleReplica   bool
}

// ErrNoBackend is the usage error of a command without addresses.
var ErrNoBackend = console.UsageError("no cluster is given: pass --cassandra or --kafka, or set TENURE_CASSANDRA or TENURE_KAFKA")

// Connect connects to the backend that the flags choose.
func (e *Env) Connect(ctx context.Context) (Backend, error) {
	switch {
	case e.Backend == e.Kafka.Name:
		return e.ConnectKafka(ctx)
	case e.Backend == e.Cassandra.Name:
		c, err := e.ConnectCassandra(ctx)
		if err != nil {
			return nil, err
		}
		return c, c.AdoptStored(ctx)
	case e.Kafka.Given():
		return nil, console.UsageError("both Cassandra and Kafka have addresses: choose one with --backend")
	}
	return nil, ErrNoBackend
}

// ClaimsTopicOf returns the claims topic of a group. --claims-topic applies only to --group.
func (e *Env) ClaimsTopicOf(group string) string {
	if group == e.Group && e.ClaimsTopic != "" {
		return e.ClaimsTopic
	}
	return kafkaname.Claims(group)
}
