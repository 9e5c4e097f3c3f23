package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gocql/gocql"
	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

type schemaOptions struct {
	*app
	replication    map[string]int
	buckets, slots int
	journal        bool
	job            string
}

func (a *app) schemaCommand() *cobra.Command {
	o := &schemaOptions{app: a}
	cmd := parentCommand("schema", "Print or create Tenure's tables and topics",
		&cobra.Command{
			Use: "print", Short: "Print the CQL for --keyspace, or the topic commands for --group, without connecting", Args: cobra.NoArgs,
			RunE: func(*cobra.Command, []string) error { return o.print() },
		},
		&cobra.Command{
			Use: "apply", Short: "Create the missing tables and topics, and give existing topics small segments", Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return o.apply(a.Bounded(cmd.Context(), time.Minute), cmd.Flags().Changed("buckets"))
			},
		})
	f := cmd.PersistentFlags()
	f.StringToIntVar(&o.replication, "replication", nil, "create the keyspace with these `replicas`, as in dc1=3,dc2=3")
	f.Lookup("replication").DefValue = "none" // The help would show "[]".
	f.IntVar(&o.buckets, "buckets", 0, "number of token counters on Cassandra (default: one per resource)")
	f.BoolVar(&o.journal, "journal", false, "include the journal table")
	f.IntVar(&o.slots, "slots", 0, "include a slots topic with this many partitions")
	f.StringVar(&o.job, "job", "", "use the topics that 'tenure run' needs for this `resource`")
	return cmd
}

func (o *schemaOptions) print() (err error) {
	var statements []string
	switch onKafka := o.Group != "" || o.job != ""; {
	case o.Backend == "" && onKafka == (o.Keyspace != ""):
		return console.UsageError("pass either --keyspace or --group, or choose with --backend")
	case o.Backend == o.Kafka.Name || o.Backend == "" && onKafka:
		statements, err = o.topicCommands()
	default:
		statements, err = o.cql()
	}
	for i := 0; i < len(statements) && err == nil; i++ {
		if o.JSON {
			err = console.WriteJSON(o.Stdout, map[string]string{"statement": statements[i]})
		} else {
			_, err = fmt.Fprintln(o.Stdout, statements[i]+";")
		}
	}
	return err
}

func (o *schemaOptions) cql() ([]string, error) {
	cfg, err := o.CassandraConfig()
	if err != nil {
		return nil, err
	}
	cfg.Replication, cfg.Buckets = o.replication, cassandra.Buckets(o.buckets)
	statements, err := cassandra.Schema(cfg)
	if o.journal {
		statements = append(statements, cassandra.CreateJournalTable(cfg.Keyspace))
	}
	return statements, err
}

func (o *schemaOptions) topics() (kafka.Config, error) {
	cfg := o.KafkaConfig(o.Group)
	if cfg.Slots = o.slots; o.job != "" {
		cfg = o.KafkaConfig(kafkaname.Run(o.Group, o.job))
		cfg.Slots = 1
	}
	switch cfg.ClaimsTopic = o.ClaimsTopicOf(cfg.Group); {
	case cfg.Group == "":
		return cfg, console.UsageError("Kafka needs --group or --job")
	case cfg.Slots < 0 || cfg.Slots > 10_000:
		return cfg, console.UsageError("--slots is %d: it must be from 0 to 10000", cfg.Slots)
	case !kafkaname.IsTopic(cfg.ClaimsTopic) || cfg.Slots > 0 && !kafkaname.IsTopic(kafkaname.Slots(cfg.Group)):
		return cfg, console.UsageError("the topic names of group %.60q must have at most 249 letters, digits, '.', '_' and '-'", cfg.Group)
	}
	return cfg, nil
}

func (o *schemaOptions) topicCommands() ([]string, error) {
	cfg, err := o.topics()
	const create = `kafka-topics.sh --bootstrap-server "$BROKERS" --create --if-not-exists --topic %s --partitions %d --replication-factor %d`
	commands := []string{fmt.Sprintf(create+" --config cleanup.policy=compact --config unclean.leader.election.enable=false --config min.insync.replicas=%d",
		cfg.ClaimsTopic, 1, cfg.Replicas, cfg.Replicas/2+1)}
	if cfg.Slots > 0 {
		commands = append(commands, fmt.Sprintf(create, kafkaname.Slots(cfg.Group), cfg.Slots, cfg.Replicas))
	}
	for _, limit := range compacted.ClaimsLimits(cfg.Slots == 0) {
		commands[0] += " --config " + limit.Best()
	}
	return commands, err
}

func (o *schemaOptions) apply(ctx context.Context, bucketsGiven bool) error {
	onCassandra, onKafka := o.covers(o.Cassandra), o.covers(o.Kafka)
	topics, err := o.topics()
	switch {
	case !onCassandra && !onKafka:
		return backend.ErrNoBackend
	case onKafka && err != nil:
		return err
	case onCassandra:
		if err := o.createTables(ctx, bucketsGiven); err != nil || !onKafka {
			return err
		}
	}
	b, err := o.ConnectKafka(ctx)
	if err != nil {
		return err
	}
	if err := b.CreateTopics(ctx, topics); err != nil {
		return err
	}
	if err := b.ShrinkSegments(ctx, topics); err != nil {
		return err
	}
	o.Notice("the topics of group %s are ready", topics.Group)
	return nil
}

func (o *schemaOptions) createTables(ctx context.Context, bucketsGiven bool) error {
	b, err := o.ConnectCassandra(ctx)
	if err != nil {
		return err
	}
	_ = b.AdoptStored(ctx) // A new keyspace has no settings, and CreateSchema reports other errors.
	if bucketsGiven {
		b.Config.Buckets = cassandra.Buckets(o.buckets)
	}
	if len(o.replication) > 0 {
		query := b.Session.Query("SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ?", o.Keyspace)
		if query.WithContext(ctx).Consistency(gocql.One).Scan(new(string)) == nil {
			o.Notice("--replication is ignored, because keyspace %s exists; change it with ALTER KEYSPACE, one replica at a time, and run a full repair before and after each step", o.Keyspace)
		}
	}
	var incomplete error
	b.Config.Replication, b.Config.Hooks = o.replication, ownership.Hooks{backend.OnTrouble(func(e ownership.TroubleEvent) { incomplete = e.Err })}
	if err := cassandra.CreateSchema(ctx, b.Session, b.Config); err != nil || incomplete != nil {
		return cmp.Or(err, incomplete)
	}
	if o.journal {
		if err := b.CreateJournalTable(ctx); err != nil {
			return fmt.Errorf("creating the journal table: %w", err)
		}
	}
	o.Notice("the tables of keyspace %s are ready", o.Keyspace)
	return nil
}
