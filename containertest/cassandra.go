package containertest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/gocql/gocql"
	"github.com/testcontainers/testcontainers-go"

	"github.com/tenure-go/tenure/cassandra"
)

// startLimit bounds the wait for a server; pulling its image does not count.
const startLimit = 3 * time.Minute

// A Cassandra is one running node.
type Cassandra struct {
	server
	// Config is the argument of StartCassandra, with one replica and AllowSingleReplica.
	Config cassandra.Config
}

// StartCassandra starts a node with Paxos v2 in cfg.DataCenter (default: datacenter1), and calls
// [cassandra.CreateSchema] with one replica. The caller must Close the node. A failed start removes the container,
// and its error includes the end of the server's log.
func StartCassandra(ctx context.Context, cfg cassandra.Config, options ...testcontainers.ContainerCustomizer) (*Cassandra, error) {
	dc := cmp.Or(cfg.DataCenter, "datacenter1")
	cfg.Replication, cfg.AllowSingleReplica = map[string]int{dc: 1}, true
	if err := cassandra.Configure(gocql.NewCluster(), cfg); err != nil { // before anything starts
		return nil, fmt.Errorf("containertest.StartCassandra: %w", err)
	}
	s, err := start(ctx, "cassandra:5.0.9", "9042/tcp", append([]testcontainers.ContainerCustomizer{
		testcontainers.WithEnv(map[string]string{
			"CASSANDRA_DC": dc, "CASSANDRA_ENDPOINT_SNITCH": "GossipingPropertyFileSnitch",
			// A client that asks the node for its address gets one that it can reach.
			"CASSANDRA_BROADCAST_RPC_ADDRESS": "127.0.0.1",
			"CASSANDRA_NUM_TOKENS":            "1",
			"MAX_HEAP_SIZE":                   "512M", "HEAP_NEWSIZE": "128M",
			// By default a node waits over a minute for peers.
			"JVM_EXTRA_OPTS": "-Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=500" +
				" -Dcassandra.config.allow_system_properties=true -Dcassandra.settings.paxos_variant=v2",
		}),
		waitForLog("Starting listening for CQL clients"),
	}, options...))
	if err != nil {
		return nil, fmt.Errorf("containertest.StartCassandra: %w", err)
	}
	c := &Cassandra{server: s, Config: cfg}
	db, err := cassandra.Connect(ctx, c.Cluster(), cfg)
	if err == nil {
		err = cassandra.CreateSchema(ctx, db, cfg)
		db.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("containertest.StartCassandra: %w", c.fail(ctx, err))
	}
	return c, nil
}

// Cluster returns a new configuration that reaches the node, for [cassandra.Connect].
func (c *Cassandra) Cluster() *gocql.ClusterConfig {
	host, port, _ := net.SplitHostPort(c.address)
	cluster := gocql.NewCluster(host)
	cluster.Port, _ = strconv.Atoi(port)
	cluster.Timeout = 30 * time.Second // a change of the schema is slow on a busy machine
	return cluster
}
