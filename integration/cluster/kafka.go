package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Kafka describes the Kafka brokers that a test wants. The zero value is three brokers of the selected profile, each a controller
// too (KRaft), without login. Topics are not created by themselves, groups begin without a delay, and accept sessions from
// one second on. The node id of broker i is i. A cluster from the environment is taken as it is: only Auth is compared with
// it.
type Kafka struct {
	// Version is a release 4.x.y or 3.9.y; the default is the profile's.
	// A release 2.8.y starts as JVM processes with ZooKeeper, and without Auth.
	Version string
	// Brokers is 1 or 3; default 3. One takes about 450 MB. With three, topics have three replicas by default, and need
	// two in sync.
	Brokers int
	// Auth makes clients log in (SASL_PLAINTEXT, SCRAM-SHA-256) and asks StandardAuthorizer, which denies what no ACL
	// allows. The superuser is admin, its password admin; it can create others (kadm: AlterUserSCRAMs, CreateACLs).
	Auth bool
	// TLS, with Auth, requires mutual TLS from clients (see [ClientIdentity]), and also accepts SCRAM-SHA-512, and PLAIN
	// for admin. It always starts new servers.
	TLS bool
	// BrokerSession is broker.session.timeout.ms, after which a silent broker is taken out: whole milliseconds from 1 s
	// on; 0 leaves the server's default, 9 s. Heartbeats are sent six times in that.
	BrokerSession time.Duration
	// Settings are further lines of server.properties, which override the others. They always start new servers.
	Settings string
	// ClassPath is a folder of classes that Settings name, such as a topic policy. It needs JVM processes.
	ClassPath string
	// HeapMiB is the heap of each broker in MiB, 256 to 8192; default 384.
	HeapMiB int
	// Log gets one line a step while the brokers start (download, nodes, times); nil: nothing. It is not kept.
	Log io.Writer
}

var kafkaRelease = regexp.MustCompile(`^(4\.[0-9]+|3\.9|2\.8)\.[0-9]+$`)

// usesZooKeeper reports a release whose KRaft mode has no transactions.
func (cfg Kafka) usesZooKeeper() bool { return strings.HasPrefix(cfg.Version, "2.") }

// resolve returns cfg with its defaults filled in, or all its faults.
func (cfg Kafka) resolve() (Kafka, error) {
	defaults, err := selectedProfile()
	if err != nil {
		return cfg, err
	}
	if cfg.Version == "" {
		cfg.Version = defaults.kafka
	}
	if cfg.Brokers == 0 {
		cfg.Brokers = defaultNodes()
	}
	if cfg.HeapMiB == 0 {
		cfg.HeapMiB = 384
	}
	var faults []error
	fault := func(field string, value any, rule string) {
		faults = append(faults, fmt.Errorf("cluster: Kafka.%s is %v: it must be %s", field, value, rule))
	}
	if !kafkaRelease.MatchString(cfg.Version) {
		fault("Version", strconv.Quote(cfg.Version), "a release 4.x.y, 3.9.y or 2.8.y, as 4.4.0")
	}
	if cfg.Brokers != 1 && cfg.Brokers != 3 {
		fault("Brokers", cfg.Brokers, "1 or 3")
	}
	if cfg.usesZooKeeper() && cfg.Auth {
		fault("Version", strconv.Quote(cfg.Version), "a release 4.x.y unless Auth is false")
	}
	if d := cfg.BrokerSession; d != 0 && (d < time.Second || d > time.Hour || d%time.Millisecond != 0) {
		fault("BrokerSession", d, "a whole number of milliseconds from 1s to 1h, or 0 for the server's default")
	}
	if cfg.TLS && !cfg.Auth {
		fault("TLS", true, "false without Auth")
	}
	if cfg.HeapMiB < 256 || cfg.HeapMiB > 8192 {
		fault("HeapMiB", cfg.HeapMiB, "256 to 8192")
	}
	return cfg, errors.Join(faults...)
}

// Start returns a cluster that is whole: every broker answers, lets clients log in, knows all others, and every partition
// has all its replicas in sync. All else is as for [Cassandra.Start]; the environment's variable is TENURE_TEST_KAFKA.
func (cfg Kafka) Start(ctx context.Context) (*Cluster, error) {
	cfg, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	given, err := kafkaVariables.given()
	if err != nil {
		return nil, err
	}
	say := sayTo(cfg.Log)
	if given == nil || cfg.TLS || cfg.Settings != "" {
		return cfg.launch(ctx, say)
	}
	return given.connect(ctx, cfg.Auth, brokers{user: given.user, password: given.password}.healthy, say)
}
