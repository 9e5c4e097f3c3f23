package backend

import (
	"context"
	"errors"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Cassandra is the [Backend] of one keyspace.
type Cassandra struct {
	env     *Env
	cluster *gocql.ClusterConfig
	Session *gocql.Session
	Config  cassandra.Config
}

// CassandraConfig returns the library's configuration for the global flags.
func (e *Env) CassandraConfig() (cassandra.Config, error) {
	cfg := cassandra.Config{
		Keyspace: e.Keyspace, DataCenter: e.DataCenter, AllowSingleReplica: e.AllowSingleReplica,
		Timing: ownership.Timing{TTL: e.TTL}, TokenFloor: ownership.Token(e.TokenFloor), LockDelay: e.LockDelay,
		Hooks: ownership.Hooks{}, // Each command prints its own messages.
	}
	if cfg.DataCenter != "" {
		cfg.Serial = gocql.LocalSerial
	}
	if cfg.Keyspace == "" {
		return cfg, console.UsageError("Cassandra needs --keyspace or TENURE_KEYSPACE")
	}
	return cfg, nil
}

// ConnectCassandra opens a session, which is closed when the command ends.
func (e *Env) ConnectCassandra(ctx context.Context) (*Cassandra, error) {
	cfg, err := e.CassandraConfig()
	if err != nil {
		return nil, err
	}
	if err := cassandra.Configure(gocql.NewCluster(), cfg); err != nil {
		return nil, console.WithStatus(console.ExitUsage, err)
	}
	b := &Cassandra{env: e, Config: cfg}
	return b, e.Cassandra.Connect(ctx, b.open)
}

// PingCassandra logs in without needing --keyspace.
func (e *Env) PingCassandra(ctx context.Context) error {
	b := &Cassandra{env: e, Config: cassandra.Config{Keyspace: "system"}}
	return e.Cassandra.Connect(ctx, b.open)
}

func (b *Cassandra) open(ctx context.Context, c endpoint.Connection) error {
	cluster := c.CassandraCluster(ctx)
	cfg := b.Config
	cfg.Hooks = ownership.Hooks{OnTrouble(b.noticeRefusal)}
	session, err := cassandra.Connect(ctx, cluster, cfg)
	if err == nil {
		b.env.AtExit(func() { cqldriver.Close(context.Background(), session) })
		b.Session = session
		b.cluster = cluster
	}
	return err
}

// noticeRefusal names a node that refuses the login or TLS, while the other nodes may still serve the command.
func (b *Cassandra) noticeRefusal(e ownership.TroubleEvent) {
	b.env.Notice("%s", console.ErrorText(e.Err))
}

// CreateJournalTable uses the coordinator that all other processes use. A plain query could create the table on two nodes
// at once.
func (b *Cassandra) CreateJournalTable(ctx context.Context) error {
	client, err := cassandra.Open(ctx, b.cluster, b.readConfig())
	if err != nil {
		return err
	}
	defer client.Close(ctx)
	return client.ChangeSchema(ctx, cassandra.CreateJournalTable(b.Config.Keyspace))
}

// AdoptStored switches to the settings that are stored in the keyspace.
func (b *Cassandra) AdoptStored(ctx context.Context) error {
	stored, err := access.Of(new(cassandra.Observer)).StoredConfig(ctx, b.Session, b.Config)
	if err != nil {
		return err
	}
	if b.Config.Buckets = stored.Buckets; b.Config.DataCenter != "" || stored.DataCenter == "" {
		return nil // The library reports a wrong --datacenter.
	}
	b.Config = stored
	return b.env.Cassandra.Connect(ctx, b.open)
}

// readConfig is for operations that grant no token, and so work with any replication.
func (b *Cassandra) readConfig() cassandra.Config {
	cfg := b.Config
	cfg.Owner, cfg.AllowSingleReplica = "operator", true
	return cfg
}

func (*Cassandra) Groups(context.Context) ([]string, error) { return []string{""}, nil }

func (*Cassandra) GroupOf(context.Context, string) (string, error) { return "", nil }

func (b *Cassandra) Observer(ctx context.Context, _ string) (ownership.Observer, error) {
	return cassandra.NewObserver(ctx, b.Session, b.Config)
}

func (b *Cassandra) ShardSets(ctx context.Context) ([]SetLocation, error) {
	store, err := cassandra.Shards(ctx, b.Session, b.readConfig())
	if err != nil {
		return nil, err
	}
	names, err := shard.Sets(ctx, store)
	if err != nil {
		return nil, err
	}
	sets := make([]SetLocation, len(names))
	for i, name := range names {
		sets[i] = SetLocation{Name: name, Store: store}
	}
	return sets, nil
}

func (b *Cassandra) LocateSet(ctx context.Context, name string) (SetLocation, error) {
	store, err := cassandra.Shards(ctx, b.Session, b.readConfig())
	return SetLocation{Name: name, Store: store}, err
}

func (*Cassandra) RevokedShards(context.Context, string) (map[ownership.Token]bool, error) {
	return nil, nil // On Cassandra, shards are only moved.
}

func (b *Cassandra) Revoke(ctx context.Context, _ string, h ownership.Holder, force bool) error {
	own, err := cassandra.New(ctx, b.Session, b.readConfig())
	if err != nil {
		return err
	}
	b.env.CloseAtExit(own)
	if force {
		return own.RevokeForce(ctx, h.Resource)
	}
	return own.Revoke(ctx, h.Resource)
}

// Journals connects to the journals of --keyspace.
func (e *Env) Journals(ctx context.Context) (*cassandra.JournalAdmin, error) {
	b, err := e.ConnectCassandra(ctx)
	if err != nil {
		return nil, err
	}
	return b.Journals(ctx)
}

// Tables returns the names of the keyspace's tables. Every role may read them.
func (b *Cassandra) Tables(ctx context.Context) (names []string, _ error) {
	query := b.Session.Query("SELECT table_name FROM system_schema.tables WHERE keyspace_name = ?", b.Config.Keyspace)
	rows := query.WithContext(ctx).Consistency(gocql.One).Iter()
	for name := ""; rows.Scan(&name); {
		names = append(names, name)
	}
	return names, rows.Close()
}

// LacksFence reports whether a table is known to have no fence column.
func (b *Cassandra) LacksFence(ctx context.Context, table cassandra.FenceConfig) bool {
	const cql = "SELECT column_name FROM system_schema.columns WHERE keyspace_name = ? AND table_name = ? AND column_name = ?"
	query := b.Session.Query(cql, table.Keyspace, table.Table, cqlname.FenceSeqColumn)
	err := query.WithContext(ctx).Consistency(gocql.One).Scan(new(string))
	return errors.Is(err, gocql.ErrNotFound)
}

// Journals opens the keyspace's journals.
func (b *Cassandra) Journals(ctx context.Context) (*cassandra.JournalAdmin, error) {
	return cassandra.NewJournalAdmin(ctx, b.Session, cassandra.JournalConfig{Keyspace: b.Config.Keyspace, Serial: b.Config.Serial, DataCenter: b.Config.DataCenter})
}
