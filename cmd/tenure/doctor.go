package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/overview"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

type checkRow struct {
	Backend string `json:"backend"`
	State   string `json:"state"`
	Detail  string `json:"detail"`
}

func (r checkRow) Cells() []string { return []string{r.Backend, r.State, r.Detail} }

const statePassed, stateWarning, stateError, stateUnchecked = "passed", "warning", "error", "not checked"

// doctor collects the results of the checks.
type doctor struct {
	*app
	topics, tables []string
	strict         bool
	rows           []checkRow
	work           *overview.Report // Of the backend that is being checked.
	commands       overview.Commands
}

func (a *app) doctorCommand() *cobra.Command {
	d := &doctor{app: a}
	cmd := &cobra.Command{
		Use: "doctor", Short: "Check that the clusters are set up safely", Args: cobra.NoArgs,
		Long: `Check that the clusters are set up safely.

It checks each cluster whose address is set. Pass your service's TTL as --ttl, because some checks depend on it.
A group in the queue mode is not checked until a process has started in it. With --tables, it also samples a
journal's tables for timestamps in the future, which needs the journal's permissions but changes nothing.

The exit status is 0 if every check ran without an error, 1 after an error, and 3 if something was not checked.
The rows also name the work that 'tenure status' reports. Those rows never change the exit status, even with --strict.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d.commands = a.commands(cmd)
			if err := cmp.Or(d.check(cmd.Context(), a.Cassandra, d.checkCassandra), d.check(cmd.Context(), a.Kafka, d.checkKafka)); err != nil {
				return err
			}
			if len(d.rows) == 0 {
				return backend.ErrNoBackend
			}
			return cmp.Or(console.PrintRows(a.Table("BACKEND", "STATE", "DETAIL"), d.rows...), d.result())
		},
	}
	cmd.Flags().StringSliceVar(&d.topics, "topics", nil, "Kafka topics that the group owns (default: detected)")
	cmd.Flags().StringSliceVar(&d.tables, "tables", nil, "check these fenced tables instead of the ownership tables; for the tables of a journal, also list tenure_journal")
	cmd.Flags().BoolVar(&d.strict, "strict", false, "treat warnings as errors")
	return cmd
}

func (d *doctor) result() (err error) {
	for _, r := range d.rows {
		if r.State == stateError || r.State == stateWarning && d.strict {
			return console.ExitError{Status: console.ExitFailed}
		}
		if r.State == stateUnchecked {
			err = console.ExitError{Status: console.ExitUnchecked}
		}
	}
	return err
}

func (d *doctor) add(e *endpoint.Endpoint, state string, details ...string) {
	for _, detail := range details {
		// Every group or table repeats the findings about its cluster.
		if row := (checkRow{e.Name, state, detail}); !slices.Contains(d.rows, row) {
			d.rows = append(d.rows, row)
		}
	}
}

// check runs one backend's checks. It returns only usage errors.
func (d *doctor) check(ctx context.Context, e *endpoint.Endpoint, run func(context.Context) error) error {
	if !d.covers(e) {
		return nil
	}
	before := len(d.rows)
	d.work = overview.New(d.commands)
	err := run(ctx)
	findings := d.work.Findings()
	switch _, usage := errors.AsType[console.ExitError](err); {
	case usage:
		return err
	case err != nil:
		d.add(e, stateError, console.ErrorText(err))
	case len(d.rows) == before && len(findings) == 0:
		d.add(e, statePassed, "no problems found")
	case len(d.rows) == before:
		d.add(e, statePassed, "the setup has passed its checks")
	}
	// No state of work changes the exit status. A pipeline that runs doctor must still deploy the fix for a blocked partition.
	for _, f := range findings {
		detail := f.Subject + ": " + f.Reason
		if f.State != string(overview.Unknown) { // Its next command is usually doctor.
			detail += "; next: " + f.Next
		}
		d.add(e, f.State, detail)
	}
	return nil
}

func (d *doctor) checkCassandra(unbounded context.Context) error {
	ctx := d.Bounded(unbounded, console.DefaultTimeout)
	b, err := d.ConnectCassandra(ctx)
	if err != nil {
		return err
	}
	record := func(r cassandra.Report, err error) error {
		for _, f := range r.Findings {
			d.add(d.Cassandra, f.Severity.String(), console.ErrorText(f))
		}
		for _, item := range r.Unchecked {
			d.add(d.Cassandra, stateUnchecked, console.UncheckedText(item))
		}
		return err
	}
	if len(d.tables) == 0 {
		_ = b.AdoptStored(ctx) // Check reports why the settings cannot be read.
		report, err := cassandra.Check(ctx, b.Session, b.Config)
		if err == nil && report.Err() == nil {
			d.work.ReadCassandra(d.Bounded(unbounded, console.DefaultTimeout), d.ScanLimit(unbounded, console.DefaultTimeout), b)
		}
		return record(report, err)
	}
	for _, table := range d.tables {
		if err := record(d.checkTable(d.Bounded(unbounded, console.DefaultTimeout), b, table)); err != nil {
			d.add(d.Cassandra, stateError, console.ErrorText(err))
		}
	}
	return nil
}

// checkTable checks one of --tables. If that list names a journal's own table, the tables without a fence belong to that journal.
func (d *doctor) checkTable(ctx context.Context, b *backend.Cassandra, name string) (cassandra.Report, error) {
	table := b.Config.FenceConfig(name)
	isLog := func(name string) bool { return b.Config.FenceConfig(name).Table == cqlname.JournalTable }
	log := slices.IndexFunc(d.tables, isLog)
	if log < 0 || !b.LacksFence(ctx, table) {
		return access.Of(new(cassandra.Fence)).Check(ctx, b.Session, table)
	}
	cfg := b.Config.JournalConfig(table.Keyspace + "." + table.Table)
	cfg.Keyspace = b.Config.FenceConfig(d.tables[log]).Keyspace
	journal, err := cassandra.NewJournal(ctx, b.Session, cfg)
	if backend.IsDenied(err) {
		return cassandra.Report{Unchecked: []string{"table " + name + ": " + err.Error()}}, nil
	}
	if err != nil {
		return cassandra.Report{}, err
	}
	return journal.Check(ctx)
}

func (d *doctor) checkKafka(unbounded context.Context) error {
	ctx := d.Bounded(unbounded, console.DefaultTimeout)
	b, err := d.ConnectKafka(ctx)
	if err != nil {
		return err
	}
	refusals := make(chan []string, 1)
	go func() { refusals <- b.BrokerRefusals(ctx) }() // A silent broker must not use up the time of the other checks.
	err = d.checkGroups(ctx, b)
	d.add(d.Kafka, stateError, <-refusals...)
	if err != nil {
		return err
	}
	d.work.ReadKafka(d.Bounded(unbounded, console.DefaultTimeout), b)
	d.checkCompacted(d.Bounded(unbounded, console.DefaultTimeout), b, d.work.CompactedTopics())
	return nil
}

// checkCompacted checks changelogs and checkpoints topics, given the partitions that each must have.
func (d *doctor) checkCompacted(ctx context.Context, b *backend.Kafka, partitions map[string]int) {
	topics := slices.Sorted(maps.Keys(partitions))
	errs := make([]error, len(topics))
	backend.ForEach(topics, func(i int, topic string) { errs[i] = b.CheckCompacted(ctx, topic, partitions[topic]) })
	for _, err := range errs {
		if errors.Is(err, ownership.ErrInvalid) {
			d.add(d.Kafka, stateError, console.ErrorText(err))
		} else if err != nil {
			d.add(d.Kafka, stateUnchecked, console.ErrorText(err))
		}
	}
}

func (d *doctor) checkGroups(ctx context.Context, b *backend.Kafka) (err error) {
	d.checkEndedSessions(ctx, b)
	groups := []string{d.Group}
	if d.Group == "" || len(d.topics) == 0 {
		groups, err = b.Groups(ctx)
	}
	if err == backend.ErrNoGroups || err == nil && len(groups) == 0 {
		d.add(d.Kafka, stateUnchecked, "no active group is visible; pass --group")
		return nil
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		err = d.checkGroup(ctx, b, groups[i])
	}
	return err
}

func (d *doctor) checkEndedSessions(ctx context.Context, b *backend.Kafka) {
	counts := b.EndedSessions(ctx)
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		if d.Group == "" || d.Group == group {
			d.add(d.Kafka, stateWarning, fmt.Sprintf("group %s: ended sessions have left %d groups, which show lag until the brokers expire them; "+
				"unless their processes crashed, grant every queue owner the ACL Delete on groups with the prefix %s", group, counts[group], kafkaname.SessionPrefix(group)))
		}
	}
}

func (d *doctor) checkGroup(ctx context.Context, b *backend.Kafka, group string) error {
	cfg := d.KafkaConfig(group)
	cfg.Owner = "doctor"
	queued, modeErr := b.Queued(ctx, group)
	if queued {
		if len(d.topics) > 0 && group == d.Group {
			d.add(d.Kafka, stateError, fmt.Sprintf("group %s is in the queue mode, so it cannot own topics; omit --topics, or choose another --group", group))
		}
		return d.inspect(ctx, b, cfg)
	}
	cfg.Topics = d.topics
	if len(cfg.Topics) == 0 { // A failed detection is reported as not checked.
		cfg.Slots, _ = b.Partitions(ctx, kafkaname.Slots(group))
		if cfg.Slots == 0 {
			_, cfg.Topics, _ = b.Consumed(ctx, group)
		}
	}
	if cfg.Slots == 0 && len(cfg.Topics) == 0 {
		o, err := b.Observer(ctx, group) // It fails if the claims topic is missing.
		if err != nil {
			return err
		}
		if err := b.Conversion(group); err != nil {
			d.add(d.Kafka, stateError, fmt.Sprintf("group %s: %v", group, err))
		}
		d.add(d.Kafka, stateUnchecked, fmt.Sprintf("group %s: its topics are not known; pass --topics, or for the queue mode start a process first", group))
		return o.Close(ctx)
	}
	if modeErr != nil && !errors.Is(modeErr, ownership.ErrInvalid) { // Inspect reports a missing topic or a wrong setting.
		d.add(d.Kafka, stateUnchecked, fmt.Sprintf("whether group %s has moved to the queue mode: %v", group, modeErr))
	}
	return d.inspect(ctx, b, cfg)
}

func (d *doctor) inspect(ctx context.Context, b *backend.Kafka, cfg kafka.Config) error {
	r, err := kafka.Inspect(ctx, cfg, b.Options...)
	for _, f := range r.Findings {
		if errors.Is(f, kafka.ErrGroupConverted) { // Members start, but nothing fails over.
			f.Severity = kafka.Error
		}
		d.add(d.Kafka, f.Severity.String(), console.ErrorText(f))
	}
	d.add(d.Kafka, stateUnchecked, r.Unchecked...)
	return err
}
