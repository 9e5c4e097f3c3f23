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

// Cassandra describes the Cassandra servers that a test wants. The zero value is a three-node cluster of the selected
// profile, without login. A cluster from the environment is taken as it is: only Auth is compared with it.
type Cassandra struct {
	// Version is a release 4.0.x, 4.1.x or 5.0.x; the default is the profile's.
	Version string
	// Nodes is 1 or 3; default 3. One node takes about 830 MB.
	Nodes int
	// DataCenters names the data centre of each node; default datacenter1. It needs JVM processes.
	DataCenters [3]string
	// Paxos is the server's paxos_variant: v1 or v2; the default is the profile's. 4.0 always uses v1.
	Paxos string
	// Auth turns on PasswordAuthenticator and CassandraAuthorizer, with no cache in front of them: a GRANT holds from
	// the next statement on. The superuser is cassandra, its password cassandra; logins are replicated to every node.
	Auth bool
	// TLS requires mutual TLS from clients; see [ClientIdentity]. It always starts new servers.
	TLS bool
	// CASTimeout is the server's cas_contention_timeout, in whole milliseconds; 0 leaves the server's default.
	CASTimeout time.Duration
	// CommitLogSync is the server's commitlog_sync: periodic (every 10 s) or batch; default periodic.
	CommitLogSync string
	// ClockAhead is by how much the wall clock of each node goes ahead of this machine's, in whole milliseconds; negative
	// is behind. It needs libfaketime (Debian, Ubuntu: apt-get install libfaketime). Only new servers have it.
	ClockAhead [3]time.Duration
	// SchemaDelay pauses each node before each of the three steps with which it applies a schema change. It needs version
	// 4.1 or later, and always starts new JVM processes.
	SchemaDelay [3]time.Duration
	// Relay routes the traffic between the nodes through this process, so that [Cluster.SetRoundTrip] can delay it. Clients
	// still connect to the nodes directly. It always starts new JVM processes, which cannot be maintained.
	Relay bool
	// Settings are further lines of cassandra.yaml. They always start new servers.
	Settings string
	// HeapMiB is the heap of each node in MiB, 256 to 8192; default 512.
	HeapMiB int
	// Log gets one line a step while the servers start (download, nodes, times); nil: nothing. It is not kept.
	Log io.Writer
}

var release = regexp.MustCompile(`^(4\.[01]|5\.0)\.[0-9]+$`)

// resolve returns cfg with its defaults filled in, or all its faults.
func (cfg Cassandra) resolve() (Cassandra, error) {
	defaults, err := selectedProfile()
	if err != nil {
		return cfg, err
	}
	if cfg.Version == "" {
		cfg.Version = defaults.cassandra
	}
	if cfg.Nodes == 0 {
		cfg.Nodes = defaultNodes()
	}
	if cfg.Paxos == "" {
		cfg.Paxos = defaults.paxos
	}
	if cfg.CommitLogSync == "" {
		cfg.CommitLogSync = "periodic"
	}
	if cfg.HeapMiB == 0 {
		cfg.HeapMiB = 512
	}
	var faults []error
	fault := func(field string, value any, rule string) {
		faults = append(faults, fmt.Errorf("cluster: Cassandra.%s is %v: it must be %s", field, value, rule))
	}
	if !release.MatchString(cfg.Version) {
		fault("Version", strconv.Quote(cfg.Version), "a release 4.0.x, 4.1.x or 5.0.x, as 5.0.9")
	}
	if cfg.Nodes != 1 && cfg.Nodes != 3 {
		fault("Nodes", cfg.Nodes, "1 or 3")
	}
	if cfg.Paxos != "v1" && cfg.Paxos != "v2" {
		fault("Paxos", strconv.Quote(cfg.Paxos), "v1 or v2")
	}
	if cfg.CASTimeout < 0 || cfg.CASTimeout%time.Millisecond != 0 {
		fault("CASTimeout", cfg.CASTimeout, "a whole number of milliseconds, or 0 for the server's default")
	}
	if cfg.CommitLogSync != "periodic" && cfg.CommitLogSync != "batch" {
		fault("CommitLogSync", strconv.Quote(cfg.CommitLogSync), "periodic or batch")
	}
	for i, d := range cfg.ClockAhead {
		if d%time.Millisecond != 0 || d.Abs() > 24*time.Hour || i >= cfg.Nodes && d != 0 {
			fault(fmt.Sprintf("ClockAhead[%d]", i), d, "a whole number of milliseconds, at most 24h, and 0 for a node that is not there")
		}
	}
	if cfg.delaysSchema() && strings.HasPrefix(cfg.Version, "4.0.") {
		fault("Version", strconv.Quote(cfg.Version), "4.1 or later if SchemaDelay is set")
	}
	if cfg.HeapMiB < 256 || cfg.HeapMiB > 8192 {
		fault("HeapMiB", cfg.HeapMiB, "256 to 8192")
	}
	return cfg, errors.Join(faults...)
}

func (cfg Cassandra) delaysSchema() bool { return cfg.SchemaDelay != [3]time.Duration{} }

// The first token of each third of the ring: with one node a third, three replicas are on three nodes and every node
// coordinates alike.
var tokens = []string{"-9223372036854775808", "-3074457345618258603", "3074457345618258602"}

// addedToken is the token of the node that AddNode starts.
const addedToken = "0"

// Start returns a cluster that is whole: every node answers, logs clients in and sees all others up. Addresses in the
// environment (TENURE_TEST_CASSANDRA) come first; else it starts servers, and downloads them the first time (see the package). The
// caller must Close the cluster.
//
// A wrong field is reported together with all other wrong ones, before anything starts. errors.Is(err, ErrNoServer) tells
// that this machine cannot run the servers. Every other error says what failed, and carries the end of the log of a
// node that did not start. The limit is the end of ctx, or ten minutes a step. No process and no data stay behind.
func (cfg Cassandra) Start(ctx context.Context) (*Cluster, error) {
	cfg, err := cfg.resolve()
	if err != nil {
		return nil, err
	}
	given, err := cassandraVariables.given()
	if err != nil {
		return nil, err
	}
	say := sayTo(cfg.Log)
	if given == nil || cfg.TLS || cfg.delaysSchema() || cfg.Relay || cfg.Settings != "" {
		return cfg.launch(ctx, say)
	}
	return given.connect(ctx, cfg.Auth, access{user: given.user, password: given.password}.healthy, say)
}

// sayTo returns a function that writes lines to w, each with the time since it was made; w may be nil.
func sayTo(w io.Writer) func(format string, args ...any) {
	began := time.Now()
	return func(format string, args ...any) {
		if w != nil {
			// A log that cannot be written is no reason to start no server.
			_, _ = fmt.Fprintf(w, "%5.1fs %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
		}
	}
}
