package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// access is how the parent, and each worker, gets at the servers, and what it plays
// with there.
type access struct {
	Kafka     cluster          `json:"kafka"`
	Cassandra cluster          `json:"cassandra"`
	Keyspace  string           `json:"keyspace"`
	Timing    ownership.Timing `json:"timing"`
	Group     string           `json:"group"` // of the workers; topic and table are named after it
	Unfenced  bool             `json:"unfenced,omitempty"`
	// Floor makes tokens easy to read: they are shown as what they have above it.
	Floor ownership.Token `json:"floor"`
}

// cluster is where servers are.
type cluster struct {
	Hosts    []string `json:"hosts"`
	User     string   `json:"user,omitempty"`
	Password string   `json:"password,omitempty"`
}

// topic has the payments.
func (a access) topic() string { return a.Group + "-payments" }

// partitions of the topic, and of the ledger.
const partitions = 4

// patience is longer than any worker of the plan is frozen.
func (a access) patience() time.Duration { return 3*a.Timing.TTL + 30*time.Second }

// connectTimeout bounds the time until the user is told that nobody answers.
const connectTimeout = 15 * time.Second

// group is the configuration of all who own partitions.
func (a access) group() kafka.Config {
	return kafka.Config{
		Group: a.Group, Topics: []string{a.topic()}, Timing: a.Timing, TokenFloor: a.Floor,
		AllowSingleReplica: true, AllowShortSession: true, // fine for a demonstration
		Hooks: ownership.Hooks{}, // a log would disturb the board
	}
}

// brokers are the options of every client; through is nil or the way through a relay.
func (a access) brokers(through *relayDialer) []kgo.Opt {
	// kfake can miss that all members have joined. Only its rebalance timeout then ends the rebalance, and each JoinGroup restarts
	// that timeout. This option lets the interval between a worker's JoinGroup retries grow beyond 10 s, so the timeout can expire.
	longWaits := kgo.RequestTimeoutOverhead(time.Minute)
	opts := []kgo.Opt{kgo.SeedBrokers(a.Kafka.Hosts...), longWaits}
	if through != nil {
		opts = append(opts, kgo.Dialer(through.DialContext))
	}
	if a.Kafka.User != "" {
		opts = append(opts, kgo.SASL(plain.Auth{User: a.Kafka.User, Pass: a.Kafka.Password}.AsMechanism()))
	}
	return opts
}

// connect opens a session with Cassandra. dialer may be nil.
func (a access) connect(ctx context.Context, dialer gocql.Dialer) (*gocql.Session, error) {
	db := gocql.NewCluster(a.Cassandra.Hosts...)
	db.Logger = silent{} // what matters comes as an error
	db.ConnectTimeout = connectTimeout / 3
	// An answer may be late by as long as a worker is frozen.
	db.Timeout = a.patience()
	db.Dialer = dialer
	if a.Cassandra.User != "" {
		db.Authenticator = gocql.PasswordAuthenticator{Username: a.Cassandra.User, Password: a.Cassandra.Password}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout,
		fmt.Errorf("no answer within %v; check that Cassandra is running and reachable at that address", connectTimeout))
	defer cancel()
	return cassandra.Connect(ctx, db, cassandra.Config{Keyspace: a.Keyspace, AllowSingleReplica: true})
}

// silent keeps the driver from writing to the terminal.
type silent struct{}

func (silent) Print(...any)          {}
func (silent) Printf(string, ...any) {}
func (silent) Println(...any)        {}

// servers are the two clusters, or their stand-ins in this process, as the parent
// sees them: no relay holds it up.
type servers struct {
	access
	named string // who they are, for people
	kfake *kfake.Cluster
	cql   *cqlfake.Cluster
	admin *kadm.Client
	db    *gocql.Session

	replicas int16 // of a topic
}

// session is that of a group whose brokers take any; others want 6 s at least.
const shortSession, brokersSession = 3 * time.Second, 6 * time.Second

// timing gives workers twice their session to finish their work.
func timing(session time.Duration) ownership.Timing {
	return ownership.Timing{TTL: session, Drain: 2 * session}.WithDefaults()
}

// openServers starts the stand-ins that are wanted, and connects.
func openServers(ctx context.Context, o options) (*servers, error) {
	s := &servers{access: access{Kafka: o.kafka, Cassandra: o.cassandra, Keyspace: o.keyspace}}
	session := brokersSession
	if len(o.kafka.Hosts) == 0 {
		session = shortSession
	}
	s.Timing = timing(session)
	var names []string
	err := s.stand(&names)
	if err == nil {
		s.named = strings.Join(names, "; ")
		err = s.prepare(ctx)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// stand starts the stand-ins, for those who know the password.
func (s *servers) stand(names *[]string) (err error) {
	if len(s.Kafka.Hosts) > 0 {
		*names = append(*names, "Kafka at "+strings.Join(s.Kafka.Hosts, ", "))
	} else {
		s.Kafka = cluster{User: "demo", Password: rand.Text()}
		s.kfake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", s.Kafka.User, s.Kafka.Password),
			kfake.ListenFn(listenLingering), kfake.BrokerConfigs(map[string]string{"group.min.session.timeout.ms": "1000"}))
		if err != nil {
			return fmt.Errorf("serving the Kafka protocol on loopback: %w", err)
		}
		s.Kafka.Hosts = s.kfake.ListenAddrs()
		*names = append(*names, "fake Kafka (kfake)")
	}
	if len(s.Cassandra.Hosts) > 0 {
		*names = append(*names, "Cassandra at "+strings.Join(s.Cassandra.Hosts, ", ")+", keyspace "+s.Keyspace)
		return nil
	}
	s.Cassandra = cluster{User: "demo", Password: rand.Text()}
	s.cql, err = cqlfake.New(cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{s.Cassandra.User: s.Cassandra.Password}})
	if err != nil {
		return fmt.Errorf("serving CQL on loopback: %w", err)
	}
	s.Cassandra.Hosts = s.cql.Addresses()
	*names = append(*names, "fake Cassandra (cqlfake)")
	return nil
}

func (s *servers) prepare(ctx context.Context) error {
	cl, err := kgo.NewClient(s.brokers(nil)...)
	if err != nil {
		return err
	}
	s.admin = kadm.NewClient(cl)
	if s.db, err = s.connect(ctx, nil); err != nil {
		return fmt.Errorf("%w\n(addresses come from --cassandra; user and password from CASSANDRA_USER and CASSANDRA_PASSWORD)", err)
	}
	asked, cancel := context.WithTimeoutCause(ctx, connectTimeout,
		fmt.Errorf("no answer within %v; check that Kafka is running and reachable at that address", connectTimeout))
	defer cancel()
	brokers, err := s.admin.ListBrokers(asked)
	if err != nil {
		return fmt.Errorf("listing the brokers: %w\n(addresses come from --kafka; user and password from KAFKA_USER and KAFKA_PASSWORD)",
			errors.Join(err, context.Cause(asked)))
	}
	s.replicas = int16(min(3, len(brokers)))
	report, err := cassandra.Check(ctx, s.db, cassandra.Config{Keyspace: s.Keyspace, AllowSingleReplica: true, Owner: "demo"})
	if err != nil {
		return err
	}
	var spread []string
	for dc, n := range replication(report.Nodes) {
		spread = append(spread, fmt.Sprintf("'%s': %d", dc, n))
	}
	return s.change(ctx, fmt.Sprintf(`CREATE KEYSPACE IF NOT EXISTS "%s" WITH replication = {'class': 'NetworkTopologyStrategy', %s}`,
		s.Keyspace, strings.Join(spread, ", ")))
}

// replication spreads a keyspace over every data centre: 3 replicas in each, or as
// many as it has nodes.
func replication(nodes []cassandra.Node) map[string]int {
	r := map[string]int{}
	for _, n := range nodes {
		r[n.DataCenter] = min(r[n.DataCenter]+1, 3)
	}
	return r
}

// change changes the schema.
func (s *servers) change(ctx context.Context, cql string) error {
	if err := s.db.Query(cql).WithContext(ctx).Exec(); err != nil {
		return fmt.Errorf("changing the schema: %w", err)
	}
	if err := s.db.AwaitSchemaAgreement(ctx); err != nil {
		return fmt.Errorf("waiting for schema agreement: %w; check that all Cassandra nodes are up, and try again", err)
	}
	return nil
}

// begin makes the topics and the table of one round, and returns the access to them.
func (s *servers) begin(ctx context.Context, unfenced bool) (access, error) {
	a := s.access
	a.Unfenced = unfenced
	a.Group = "tenure-demo-" + strings.ToLower(rand.Text()[:8])
	a.Floor = ownership.Token(time.Now().Add(time.Hour).UnixMicro())
	made, err := s.admin.CreateTopics(ctx, partitions, s.replicas, nil, a.topic())
	if err == nil {
		err = made.Error()
	}
	if err != nil {
		return a, fmt.Errorf("creating topic %s: %w", a.topic(), err)
	}
	cfg := a.group()
	cfg.Replicas = int(s.replicas)
	if err := kafka.CreateClaimsTopic(ctx, cfg, a.brokers(nil)...); err != nil {
		return a, err
	}
	return a, createLedger(ctx, s, a)
}

// end removes from servers of the user's what begin has made there. What cannot be
// removed stays; its names say whose it is.
func (s *servers) end(ctx context.Context, a access) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
	defer cancel()
	if s.kfake == nil {
		_, _ = s.admin.DeleteGroups(ctx, a.Group)
		_, _ = s.admin.DeleteTopics(ctx, a.topic(), a.Group+"-claims")
	}
	if s.cql == nil {
		_ = s.change(ctx, "DROP TABLE IF EXISTS "+a.ledger())
	}
}

func (s *servers) close() {
	if s.admin != nil {
		s.admin.Close()
	}
	if s.db != nil {
		cqldriver.Close(context.Background(), s.db)
	}
	if s.kfake != nil {
		s.kfake.Close()
	}
	if s.cql != nil {
		s.cql.Close()
	}
}
