package cassandra

import (
	"context"
	"log"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// sessions are the two sessions of a Client: one for the application's data, and one for leases, whose renewals must not wait behind
// that data. One that is not connected is nil.
type sessions struct {
	data, leases *gocql.Session
	verified     *admin // It has verified the schema on the lease session.
}

// connectAndCreate connects both sessions, creates the missing schema and verifies it. The caller closes s even after an error.
func (s *sessions) connectAndCreate(ctx context.Context, cluster gocql.ClusterConfig, cfg Config) error {
	if cqldriver.Detect().IsDefaultLogger(cluster.Logger) { // One limit must cover the lines of both sessions.
		cluster.Logger = cqlclient.LimitLog(log.Default())
	}
	warnings := cqlclient.NewSharedWarnings(cfg.Hooks)
	connect := func(session **gocql.Session, cluster gocql.ClusterConfig) sysschema.Step {
		cfg := cfg
		cfg.Hooks = warnings.HooksOfSession()
		return func(ctx context.Context) (err error) {
			*session, err = Connect(ctx, &cluster, cfg)
			return err
		}
	}
	connectData := connect(&s.data, cluster)
	connectLeases := connect(&s.leases, leaseCluster(cluster))
	connectBoth := func(ctx context.Context) error { return sysschema.Together(ctx, connectData, connectLeases) }
	create := func(ctx context.Context) error {
		s.verified = newAdmin(s.leases, cfg)
		return s.verified.createAndVerify(ctx)
	}

	steps := []sysschema.Step{connectBoth, create}
	if cluster.Keyspace == cfg.Keyspace && cfg.createsKeyspace() { // gocql cannot connect while its keyspace does not exist.
		steps = []sysschema.Step{connectLeases, create, connectData}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	cqlclient.Pair(s.data, s.leases)
	return nil
}

// leaseCluster returns the configuration of the lease session.
func leaseCluster(cluster gocql.ClusterConfig) gocql.ClusterConfig {
	cluster.NumConns = 1
	cluster.Keyspace = ""
	cluster.PoolConfig.HostSelectionPolicy = nil // A policy serves only one session.
	return cluster
}

func (s sessions) close(ctx context.Context) { cqlclient.Close(ctx, s.data, s.leases) }

// newLeaseAdmin is newAdmin for a lease store. It uses the lease session if session is from Open. The arguments may be invalid.
func newLeaseAdmin(session *gocql.Session, cfg Config) *admin {
	return newAdmin(cqlclient.LeaseSession(session), cfg)
}
