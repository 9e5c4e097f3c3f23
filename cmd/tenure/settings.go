package main

import (
	"cmp"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// settings holds the global flags.
type settings struct {
	cassandra, kafka         endpoint
	backend                  string
	keyspace, dataCenter     string
	group, claimsTopic, sasl string
	owner                    string
	timeout, ttl, lockDelay  time.Duration
	tokenFloor               int64
	json, allowSingleReplica bool
	sources                  sources

	// dial replaces TCP, so that tests can run in virtual time. It is nil outside tests, and Kafka's TLS does not use it.
	dial dialFunc
}

func (s *settings) register(f *pflag.FlagSet, notice func(format string, args ...any)) {
	s.sources = sources{}
	s.cassandra = endpoint{name: "cassandra", defaultPort: "9042", sources: s.sources, notice: notice, dial: s.dial}
	s.kafka = endpoint{name: "kafka", defaultPort: "9092", sources: s.sources, notice: notice, dial: s.dial}
	s.cassandra.register(f)
	s.kafka.register(f)
	f.StringVar(&s.backend, "backend", "", "cassandra or kafka, if both have addresses")
	f.StringVar(&s.keyspace, "keyspace", "", "Cassandra keyspace of Tenure's tables")
	f.StringVar(&s.dataCenter, "datacenter", "", "Cassandra data centre for LOCAL_SERIAL (default: as stored in the keyspace)")
	f.StringVar(&s.group, "group", "", "Kafka group of a service, and the prefix of its runs and shard sets (default: search the groups; run uses the prefix tenure)")
	f.StringVar(&s.claimsTopic, "claims-topic", "", "claims topic of --group (default GROUP-claims)")
	f.StringVar(&s.sasl, "kafka-sasl", "", "SASL `mechanism`: plain, scram-sha-256 (default with a user) or scram-sha-512")
	f.StringVar(&s.owner, "owner", "", "owner name for run (default HOST:PID), and the operator's name for sink (default USER@HOST)")
	f.DurationVar(&s.timeout, "timeout", 0, "time limit (default 15s; 1m for revoke, move, drain, sink, job and schema; run waits for its lock without limit)")
	f.DurationVar(&s.ttl, "ttl", 15*time.Second, "session TTL, for run and doctor")
	f.DurationVar(&s.lockDelay, "lock-delay", 0, "for run on Cassandra, extra wait after the previous owner crashed")
	f.Int64Var(&s.tokenFloor, "token-floor", 0, "make new tokens exceed this value, after restoring a backup")
	f.BoolVar(&s.json, "json", false, "print one JSON object per line")
	f.BoolVar(&s.allowSingleReplica, "allow-single-replica", false, "accept and create unreplicated storage, for development")
}

func variableOf(flag string) string {
	return "TENURE_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// bom is the byte order mark with which Windows tools start a file. It stays in a value such as "$(cat file)".
const bom = "\ufeff"

func isUTF16(text string) bool {
	return strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff")
}

// trimText removes surrounding white space, such as the line ending of a file that the value came from.
func trimText(value string) string { return strings.TrimSpace(strings.TrimPrefix(value, bom)) }

func getenv(name string) string { return trimText(os.Getenv(name)) }

// load fills in the global flags that were not given from the environment, and checks all flags of the command.
func (s *settings) load(cmd *cobra.Command) error {
	chosen := cmp.Or(s.backend, s.onlyBackend()) // An address flag takes precedence over every variable.
	if err := s.loadVariables(cmd.Root().PersistentFlags()); err != nil {
		return err
	}
	s.backend = cmp.Or(chosen, s.backend, s.onlyBackend())
	if err := s.checkFlags(cmd); err != nil {
		return err
	}
	if s.claimsTopic != "" && s.group == "" {
		return usageError("%s needs --group", s.sources.nameOf("claims-topic"))
	}
	return nil
}

func (s *settings) loadVariables(flags *pflag.FlagSet) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		value := getenv(variableOf(f.Name))
		if value == "" || f.Changed {
			return
		}
		s.sources[f.Name] = true
		if f.Value.Set(value) != nil {
			errs = append(errs, badSyntax(variableOf(f.Name), f, value))
		}
	})
	return joinUsageErrors(errs)
}

// onlyBackend names the backend if exactly one has addresses.
func (s *settings) onlyBackend() string {
	switch {
	case s.cassandra.given() == s.kafka.given():
		return ""
	case s.kafka.given():
		return s.kafka.name
	}
	return s.cassandra.name
}

// covers reports whether a command that works on both backends includes e.
func (s *settings) covers(e *endpoint) bool {
	return s.backend == e.name || s.backend == "" && e.given()
}

var errNoBackend = usageError("no cluster is given: pass --cassandra or --kafka, or set TENURE_CASSANDRA or TENURE_KAFKA")
