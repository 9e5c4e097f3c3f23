package cassandra

import (
	"context"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

// admin inspects and creates the schema.
type admin struct {
	sysschema.Reader
	cfg         Config
	fieldPrefix string // names the caller's configuration type in remedies, unless that is Config
	// lacksReadRepair is set once checkSchema has seen a table of sessions or grants whose read_repair is not BLOCKING.
	lacksReadRepair bool
}

func newAdmin(session *gocql.Session, cfg Config) *admin {
	// Allow at least a second: CreateSchema does not validate Timing, and a connection's first request is slow.
	return &admin{cfg: cfg, Reader: sysschema.Reader{Client: cqlclient.New(session, cfg.Serial), Timeout: max(cfg.Timing.RequestTimeout, time.Second)}}
}

// clusterInfo is a snapshot of the system tables. A start reads it once, and passes it to all its checks.
type clusterInfo struct {
	nodes    []Node
	keyspace sysschema.Keyspace
	tables   map[string]sysschema.Table
	settings *sharedSettings // the row metaID; nil unless it has been read and exists
}

func (s clusterInfo) hasTables(names ...string) bool {
	for _, name := range names {
		if _, ok := s.tables[name]; !ok {
			return false
		}
	}
	return true
}

// missing returns those of the tables that do not exist, in the order of their creation. The meta table is used first.
func (s clusterInfo) missing(tables []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(tables)), func(name string) bool { return s.hasTables(name) })
}

// oldest returns the lowest version of any node.
func (s clusterInfo) oldest() sysschema.Version {
	var v sysschema.Version
	for i, n := range s.nodes {
		if w := sysschema.ParseVersion(n.Version); i == 0 || v.AtLeast(w.Major, w.Minor) {
			v = w
		}
	}
	return v
}

// ownershipTables are the tables that New needs.
var ownershipTables = []string{cqlname.SessionTable, cqlname.OwnershipTable, cqlname.MetaTable}

// shardTables are the tables that Shards also needs. A keyspace that has had no shard set can lack them.
var shardTables = []string{cqlname.HintTable, cqlname.ShardTable}

// allTables are the tables that CreateSchema creates.
var allTables = slices.Concat(ownershipTables, shardTables, []string{cqlname.JobTable})

// readCluster reads the nodes, the keyspace and those of the named tables that exist.
func (a *admin) readCluster(ctx context.Context, tables ...string) (s clusterInfo, err error) {
	readNodes := func(ctx context.Context) error {
		nodes, err := a.ReadNodes(ctx)
		for _, n := range nodes {
			s.nodes = append(s.nodes, Node{ID: n.ID, Address: n.Address, DataCenter: n.DataCenter, Version: n.Version})
		}
		return err
	}
	readKeyspace := func(ctx context.Context) (err error) {
		s.keyspace, err = a.ReadKeyspace(ctx, a.cfg.Keyspace)
		return err
	}
	readTables := func(ctx context.Context) (err error) {
		s.tables, err = a.ReadTables(ctx, a.cfg.Keyspace, tables...)
		return err
	}
	err = sysschema.Together(ctx, readNodes, readKeyspace, readTables)
	if !s.keyspace.Found { // Another process may have created the keyspace and a table between the two reads.
		s.tables = nil
	}
	return s, err
}
