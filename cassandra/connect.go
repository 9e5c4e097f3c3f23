package cassandra

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/ownership"
)

// reconnectEvery replaces gocql's reconnect interval of a minute, which is longer than a lease.
const reconnectEvery = 5 * time.Second

// connectTimeout is the default of gocql. With the fork's default, a frozen contact point would delay a start by a minute.
const connectTimeout = 11 * time.Second

// Configure prepares a gocql configuration for this package, in place. It uses Keyspace, Serial, DataCenter, Hooks and
// Timing of cfg, and sets:
//
//   - PoolConfig.HostSelectionPolicy, so that this package's requests go to one replica of their partition until it
//     stops responding or is much slower than its peers, and stay in DataCenter. Other queries use the policy that was set before.
//   - HostDialer and HostFilter, so that a session that reaches the cluster only through a port-forward or load balancer reconnects
//     through it. They call the dialers and the filter that were set before, and obey SslOpts, whose files they read again for each
//     connection. With CaPath or RootCAs, they verify a node's certificate chain even if they skip its name. HostDialer replaces a
//     connection that a firewall has forgotten. It also closes a connection at its first failed write, which could otherwise corrupt
//     a row. That turns WriteCoalesceWaitTime off.
//   - ConnectObserver, so that errors and OnTrouble name a node that refuses the login or TLS. It calls the observer that was set before.
//   - AuthProvider, if there is one, so that the session reconnects when it names a new user and the former one is refused.
//   - DisableSkipMetadata. Otherwise a prepared SELECT * reads values into the wrong columns after [AddColumns].
//   - ProtoVersion to 4. It refuses any other version.
//   - Timeout to at least Timing.RequestTimeout.
//   - ConnectTimeout to 11 s, if it is the driver's default.
//   - DisableInitialHostLookup to false with ScyllaDB's fork of gocql from v1.17.1, which would use only one of the contact points.
//   - ConvictionPolicy with that fork, so that a node that refuses new connections keeps its open ones. It calls the policy that was set before.
//   - ReconnectInterval to at most 5 s.
//   - Logger, if it is nil or the driver's default, so that gocql repeats a line only once a minute. The lines go to package log,
//     and not to the deprecated global logger of gocql.
//
// Keep Timeout close to Timing.RequestTimeout. gocql ignores the context while it prepares a statement, so a lost
// response blocks that statement on that connection for all of Timeout (11 s by default).
//
// Call Configure last, just before CreateSession. Whatever can write refuses a session that has not gone through Configure, or
// whose HostDialer or HostSelectionPolicy was replaced afterwards. That error matches [ownership.ErrInvalid].
//
// A host policy cannot be shared, so use the configuration for one session only.
func Configure(cluster *gocql.ClusterConfig, cfg Config) error {
	if err := configure(cluster, cfg, cqldriver.Detect()); err != nil {
		return fmt.Errorf("cassandra.Configure: %w", err)
	}
	return nil
}

func configure(cluster *gocql.ClusterConfig, cfg Config, driver cqldriver.Traits) error {
	cfg = cfg.withDefaults()
	errs := []error{driver.Unsupported, cfg.validateLayout(), cfg.Timing.Validate()}
	if cluster == nil {
		errs = append(errs, ownership.Invalid("cluster", "nil", "must not be nil", "make one with gocql.NewCluster"))
	} else if cluster.ProtoVersion != 0 && cluster.ProtoVersion != 4 {
		errs = append(errs, ownership.Invalid("ProtoVersion", cluster.ProtoVersion, "must be 4", "leave it 0"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	cluster.ProtoVersion = 4
	cluster.DisableSkipMetadata = true
	policy := cqlclient.NewPolicy(cfg.DataCenter, cluster.PoolConfig.HostSelectionPolicy)
	policy.OnSlowNode = func(err error) {
		event := ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: cfg.Keyspace, Attempt: 1, Err: err}
		hookutil.Report(cfg.Hooks, event)
	}
	policy.Install(cluster, driver, func(err error) {
		event := ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: cfg.Keyspace, Attempt: 1, Err: err}
		hookutil.Report(cfg.Hooks, event)
	})
	if driver.IsDefaultLogger(cluster.Logger) {
		cluster.Logger = cqlclient.LimitLog(log.Default())
	}
	if cluster.Timeout > 0 { // 0 disables the timeout
		cluster.Timeout = max(cluster.Timeout, cfg.Timing.RequestTimeout)
	}
	if cluster.ConnectTimeout == driver.Defaults.ConnectTimeout {
		cluster.ConnectTimeout = connectTimeout
	}
	if cluster.ReconnectInterval <= 0 || cluster.ReconnectInterval > reconnectEvery {
		cluster.ReconnectInterval = reconnectEvery
	}
	return nil
}

// Connect opens a session on a copy of cluster, after applying [Configure]. It returns when ctx ends. The caller must close the
// session, after its ownerships. Do that in a goroutine, because after a network failure gocql's Close may never return.
//
// A majority of the nodes is enough. A frozen node can still cost ConnectTimeout (11 s by default) if gocql tries
// it first. Connect retries for up to 30 s while the nodes answer that they are overloaded.
func Connect(ctx context.Context, cluster *gocql.ClusterConfig, cfg Config) (*gocql.Session, error) {
	if ctx == nil {
		return connect(ctx, cluster, cfg)
	}
	var session *gocql.Session
	err := retryWhile(ctx, cqlclient.IsOverloadedAtConnect, func(ctx context.Context) (err error) {
		session, err = connect(ctx, cluster, cfg)
		return err
	})
	return session, err
}

func connect(ctx context.Context, cluster *gocql.ClusterConfig, cfg Config) (*gocql.Session, error) {
	if cluster != nil {
		cluster = new(*cluster)
	}
	if err := joinContextError(ctx, configure(cluster, cfg, cqldriver.Detect())); err != nil {
		return nil, fmt.Errorf("cassandra.Connect: %w", err)
	}
	return cqlclient.Open(ctx, cluster)
}
