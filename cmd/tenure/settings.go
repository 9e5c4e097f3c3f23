package main

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/ownership"
)

func (a *app) register(f *pflag.FlagSet) {
	a.Cassandra.Register(f)
	a.Kafka.Register(f)
	f.StringVar(&a.Backend, "backend", "", "cassandra or kafka, if both have addresses")
	f.StringVar(&a.Keyspace, "keyspace", "", "Cassandra keyspace of Tenure's tables")
	f.StringVar(&a.DataCenter, "datacenter", "", "Cassandra data centre for LOCAL_SERIAL (default: as stored in the keyspace)")
	f.StringVar(&a.Group, "group", "", "Kafka group of a service, and the prefix of its runs and shard sets (default: search the groups; run uses the prefix tenure)")
	f.StringVar(&a.ClaimsTopic, "claims-topic", "", "claims topic of --group (default GROUP-claims)")
	f.StringVar(&a.Owner, "owner", "", "owner name for run (default HOST:PID), and the operator's name for sink (default USER@HOST)")
	f.DurationVar(&a.Timeout, "timeout", 0, "time limit (default 15s; 1m for revoke, move, drain, sink, job and schema; run waits for its lock without limit)")
	f.DurationVar(&a.TTL, "ttl", ownership.Timing{}.WithDefaults().TTL, "session TTL, for run and doctor")
	f.DurationVar(&a.LockDelay, "lock-delay", 0, "for run on Cassandra, extra wait after the previous owner crashed")
	f.Int64Var(&a.TokenFloor, "token-floor", 0, "make new tokens exceed this value, after a return to an older claims topic")
	f.BoolVar(&a.JSON, "json", false, "print one JSON object per line")
	f.BoolVar(&a.AllowSingleReplica, "allow-single-replica", false, "accept and create unreplicated storage, for development")
}

// load fills in the global flags that were not given from the environment, and checks all flags of the command.
func (a *app) load(cmd *cobra.Command) error {
	chosen := cmp.Or(a.Backend, a.onlyBackend()) // An address flag takes precedence over every variable.
	if err := a.loadVariables(cmd.Root().PersistentFlags()); err != nil {
		return err
	}
	a.Backend = cmp.Or(chosen, a.Backend, a.onlyBackend())
	if err := a.checkFlags(cmd); err != nil {
		return err
	}
	if a.ClaimsTopic != "" && a.Group == "" {
		return console.UsageError("%s needs --group", a.sources.NameOf("claims-topic"))
	}
	return nil
}

func (a *app) loadVariables(flags *pflag.FlagSet) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		value := console.Getenv(console.VariableOf(f.Name))
		if value == "" || f.Changed {
			return
		}
		a.sources[f.Name] = true
		if f.Value.Set(value) != nil {
			errs = append(errs, badSyntax(console.VariableOf(f.Name), f, value))
		}
	})
	return joinUsageErrors(errs)
}

// onlyBackend names the backend if exactly one has addresses.
func (a *app) onlyBackend() string {
	switch {
	case a.Cassandra.Given() == a.Kafka.Given():
		return ""
	case a.Kafka.Given():
		return a.Kafka.Name
	}
	return a.Cassandra.Name
}

// covers reports whether a command that works on both backends includes e.
func (a *app) covers(e *endpoint.Endpoint) bool {
	return a.Backend == e.Name || a.Backend == "" && e.Given()
}
