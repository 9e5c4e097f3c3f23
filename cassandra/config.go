package cassandra

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// Config configures ownership on Cassandra. Pass the same value to every function of this package. Zero values
// select the defaults.
type Config struct {
	// Keyspace holds the ownership tables. Give the name as the server stores it: unquoted, and in lower case unless it
	// was created in quotes. It has 1 to 48 letters, digits and underscores.
	Keyspace string

	// Serial is gocql.Serial (the default), for a majority of all replicas, or gocql.LocalSerial, for a majority in
	// DataCenter. Commits and plain reads use QUORUM or LOCAL_QUORUM to match. Mixing the two levels breaks mutual
	// exclusion, so the choice is stored with the tables and [New] rejects a different one.
	Serial gocql.SerialConsistency
	// DataCenter coordinates the requests of every process under gocql.LocalSerial. Leave it empty under gocql.Serial.
	DataCenter string

	// Buckets maps resources to token counters. It is stored with the tables, and [New] rejects a different value
	// because each resource could then have a second owner.
	Buckets Buckets

	// Replication gives the replication factor per data centre. If it is set, Open and CreateSchema create a missing keyspace.
	Replication map[string]int
	// AllowSingleReplica accepts a keyspace with one replica. It is the only setting that a single node needs: without
	// Replication, a missing keyspace is then created with one replica, or three in a data centre that has three nodes.
	// Use it for development only: losing the disk loses the grants and fences, and restarting the node interrupts ownership.
	AllowSingleReplica bool

	// Owner is a readable name for this process; see [ownership.Owner]. It is required.
	Owner string
	// Timing sets the lease durations; see [ownership.Timing]. TTL must be whole seconds. Granularity is at least 1 s.
	Timing ownership.Timing
	// Hooks receive events for logging and metrics. Default: warnings go to slog.Default().
	Hooks ownership.Hooks
	// PollEvery is the base polling interval of a waiting Acquire; see [lease.Config].
	PollEvery time.Duration
	// AuditEvery is how often a process verifies its grants; see [lease.Config].
	AuditEvery time.Duration
	// TokenFloor makes every new token exceed this value. Tokens already exceed the time in Unix microseconds, so set it
	// only if a fence has accepted higher ones from another lock. A loss of data then needs a higher floor.
	TokenFloor ownership.Token
	// LockDelay delays the next grant after a crash, or after work that ignores cancellation; see [lease.Config].
	LockDelay time.Duration

	// SessionFile is the path of a local file that makes failover quick when the process crashes and its host does not. The
	// process locks the file, which it creates if necessary. A successor that gets the lock knows that the process has exited,
	// and ends its sessions at once instead of after the TTL. So does [EndSessions].
	//
	// Each replica needs its own file, at a path that survives a restart. The clients of one process can share it. It
	// needs Linux. Default: none.
	SessionFile string
}

// FenceConfig returns the settings for fencing a table, which is named as "table" within Keyspace or as "keyspace.table".
// They have the Serial, DataCenter, Timing.RequestTimeout, Hooks and AllowSingleReplica of c.
func (c Config) FenceConfig(table string) FenceConfig {
	keyspace, name, qualified := strings.Cut(table, ".")
	if !qualified {
		keyspace = c.Keyspace
		name = table
	}
	return FenceConfig{
		Keyspace:           keyspace,
		Table:              name,
		Serial:             c.Serial,
		DataCenter:         c.DataCenter,
		RequestTimeout:     c.Timing.RequestTimeout,
		Hooks:              c.Hooks,
		AllowSingleReplica: c.AllowSingleReplica,
	}
}

// JournalConfig returns the settings for a journal in Keyspace that writes to the tables. It takes the same fields from c as
// [Config.FenceConfig].
func (c Config) JournalConfig(tables ...string) JournalConfig {
	return JournalConfig{
		Keyspace:           c.Keyspace,
		Tables:             tables,
		Serial:             c.Serial,
		DataCenter:         c.DataCenter,
		RequestTimeout:     c.Timing.RequestTimeout,
		Hooks:              c.Hooks,
		AllowSingleReplica: c.AllowSingleReplica,
	}
}

// Buckets is the number of token counters. The default, 0, gives each resource its own, which suits leader election
// and locks. A positive value hashes resources into that many buckets, so that one request can claim up to 250
// resources of a bucket. Resources in a bucket share a counter: their tokens have gaps, and their claims contend.
type Buckets int

// MaxBuckets bounds [Buckets].
const MaxBuckets = 10_000

// String returns the number, with an explanation for 0.
func (b Buckets) String() string {
	if b == 0 {
		return "0 (one for each resource)"
	}
	return fmt.Sprint(int(b))
}

func (c Config) withDefaults() Config {
	c.Hooks = hookutil.Resolve(c.Hooks)
	if c.Serial == 0 {
		c.Serial = gocql.Serial
	}
	if c.Timing.Granularity >= 0 { // validation reports a negative value
		c.Timing.Granularity = max(c.Timing.Granularity, leasestore.Granularity)
	}
	c.Timing = c.Timing.WithDefaults()
	return c
}

var keyspaceName = regexp.MustCompile(`^[A-Za-z0-9_]{1,48}$`)

func validateKeyspace(name string) error {
	if keyspaceName.MatchString(name) {
		return nil
	}
	return ownership.Invalid("Keyspace", fmt.Sprintf("%.60q", name), "must be 1 to 48 letters, digits and underscores", "name the keyspace of the tables")
}

// validateStore checks the session and the fields that determine the tables.
func (c Config) validateStore(session *gocql.Session) error {
	var errs []error
	if session == nil {
		errs = append(errs, ownership.Invalid("session", "nil", "must not be nil", "open one with Connect, or pass the Session field of a gocqlx session"))
	}
	return errors.Join(append(errs, c.validateLayout())...)
}

// validateWriter is validateStore for a caller that writes through the session.
func (c Config) validateWriter(session *gocql.Session) error {
	if session == nil {
		return c.validateStore(session)
	}
	return errors.Join(cqlclient.New(session, c.Serial).CheckProtected(), c.validateLayout())
}

func (c Config) validateLayout() error {
	var errs []error
	if err := validateKeyspace(c.Keyspace); err != nil {
		errs = append(errs, err)
	}
	switch c.Serial {
	case gocql.Serial:
		if c.DataCenter != "" {
			errs = append(errs, ownership.Invalid("DataCenter", fmt.Sprintf("%q", c.DataCenter), "must be empty with Serial SERIAL, which spans all data centres", "use gocql.LocalSerial to select one"))
		}
	case gocql.LocalSerial:
		if c.DataCenter == "" {
			errs = append(errs, ownership.Invalid("DataCenter", `""`, "must not be empty with Serial LOCAL_SERIAL", "name the same data centre in every process"))
		}
	default:
		errs = append(errs, ownership.Invalid("Serial", fmt.Sprintf("%#x", uint16(c.Serial)), "must be gocql.Serial or gocql.LocalSerial", ""))
	}
	if c.Buckets < 0 || c.Buckets > MaxBuckets {
		errs = append(errs, ownership.Invalid("Buckets", int(c.Buckets), fmt.Sprintf("must be from 0 to %d", MaxBuckets), "0 gives each resource its own bucket"))
	}
	for dc, n := range c.Replication {
		if dc == "" || n < 1 {
			errs = append(errs, ownership.Invalid("Replication", fmt.Sprintf("%q: %d", dc, n), "must name data centres with at least 1 replica each", "use 3"))
		}
	}
	return errors.Join(errs...)
}
