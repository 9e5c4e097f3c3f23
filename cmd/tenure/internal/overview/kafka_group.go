package overview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// groupReader reads one group over its own connections.
type groupReader struct {
	scope
	kafka    *backend.Kafka
	observer *kafka.Observer
	hasSlots bool
	topics   kadm.TopicDetails
	members  []ownership.Member

	missingChangelog string
}

func (c cluster) readGroup(ctx context.Context, group string) error {
	err := ctx.Err()
	if err == nil {
		err = c.observeGroup(ctx, group)
	}
	if err != nil && ctx.Err() != nil { // The error of the interrupted request can suggest a missing ACL.
		return fmt.Errorf("the brokers have not answered in time: %w", ctx.Err())
	}
	return err
}

func (c cluster) observeGroup(ctx context.Context, group string) error {
	b, err := c.kafka.Separate(ctx)
	if err != nil {
		return err
	}
	defer b.Admin.Close()
	if _, _, isSet := kafkaname.ParseShards(group); isSet { // If its slots topic is hidden, a set looks like a group of locks.
		if _, err := b.Partitions(ctx, kafkaname.Slots(group)); err != nil {
			return err
		}
	}
	o, err := b.Observe(ctx, group)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // The wrapper adds only the name of a Go function.
	}
	defer o.Close(ctx)
	if topic := kafkaname.Checkpoints(group); c.topics.Has(topic) {
		c.addCompacted(topic, 1)
	}
	g := &groupReader{scope: c.in(group), kafka: b, observer: o, topics: c.topics, hasSlots: c.topics.Has(kafkaname.Slots(group))}
	jobsErr := g.readJobs(ctx, o)
	leadersErr := g.readFailingLeaders(ctx, o)
	rows, err := afterHandover(ctx, func() ([]Row, int, error) {
		rows, err := g.read(ctx)
		return rows, len(g.members), err
	})
	g.add(rows...)
	return cmp.Or(err, jobsErr, leadersErr)
}

func (g *groupReader) read(ctx context.Context) (rows []Row, err error) {
	if g.members, err = collect(g.observer.Members(ctx)); err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(slices.Clone(g.members), isForeign)
	row := processesRow(kindGroup, g.group, len(own))
	if err := g.kafka.Conversion(g.group); err != nil {
		row.Health = Problem
		row.State = "converted"
		row.Reason = err.Error()
		row.Next = g.command("doctor")
	}
	if access.Of(g.observer).Queued() || isRun(g.group) {
		return g.withLocks(ctx, row)
	}
	partitions, err := sinkadmin.Summarize(ctx, g.kafka, g.group, g.observer)
	if err != nil {
		return nil, err
	}
	g.missingChangelog = g.findMissingChangelog(ctx, partitions)
	for _, p := range partitions {
		rows = append(rows, g.partitionRow(p))
		if p.Changelog != "" {
			g.addCompacted(p.Changelog, p.Siblings)
		}
	}
	if cause := g.whyUnowned(); g.hasSlots && cause != "" && row.Health == Healthy {
		row.Health = Problem
		row.State = stateUnowned
		row.Reason = cause
		row.Next = g.command("members")
	}
	if len(rows) == 0 { // Otherwise the held resources are the partitions.
		return g.withLocks(ctx, row)
	}
	if row.State == stateIdle { // The partitions say that the service is down.
		return rows, nil
	}
	return append(rows, row), nil
}

func (g *groupReader) withLocks(ctx context.Context, row Row) ([]Row, error) {
	err := g.readLocks(ctx, g.observer, &row, func() {})
	return []Row{row}, err
}

// findMissingChangelog returns "" unless the brokers confirm the loss, because the ACLs can hide a topic from the list.
func (g *groupReader) findMissingChangelog(ctx context.Context, partitions []sinkadmin.Summary) string {
	i := slices.IndexFunc(partitions, func(p sinkadmin.Summary) bool { return !p.Healthy && p.Changelog != "" && !g.topics.Has(p.Changelog) })
	if i < 0 {
		return ""
	}
	if n, err := g.kafka.Partitions(ctx, partitions[i].Changelog); n > 0 || err != nil {
		return ""
	}
	return partitions[i].Changelog
}

func isForeign(m ownership.Member) bool { return m.Owner == ownership.Owner{} }

// whyUnowned returns "" unless the members explain why slots or partitions have no owner.
func (g *groupReader) whyUnowned() string {
	if len(g.members) == 0 {
		return noProcess
	}
	i := slices.IndexFunc(g.members, isForeign)
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("member %s on host %s does not use Tenure, and takes partitions; if it is a console or a test, close it; "+sinkctl.SharedGroupRemedy, g.members[i].Session, g.members[i].Host)
}

func (g *groupReader) partitionRow(p sinkadmin.Summary) Row {
	row := Row{Kind: kindPartition, Name: p.Partition, Group: g.group, Health: Healthy, State: p.State, Owner: p.Owner, Lag: p.Lag, Reason: p.Reason, parent: g.group}
	if p.Suspect && (p.Healthy || p.State == stateUnowned) {
		row.Health = Problem
		row.State = stateCrashing
		row.Reason = crashLoop
		row.Next = g.command("members")
		return row
	}
	if p.Healthy {
		return row
	}
	row.Health = Problem
	for _, command := range p.Commands {
		row.Reason = strings.Replace(row.Reason, command, g.withFlags(command), 1)
	}
	switch {
	case p.Changelog != "" && p.Changelog == g.missingChangelog:
		row.Reason = "the changelog " + p.Changelog + " is missing; " + row.Reason
		row.Next = g.command("doctor")
	case p.Repair != "":
		row.Next = g.withFlags(p.Repair)
	case p.State == stateUnowned:
		row.Reason += "; " + cmp.Or(g.whyUnowned(), "unless a deployment is in progress, see the members' logs")
		row.Next = g.command("members")
	default:
		row.Next = g.in("").command("status sink", g.group)
	}
	row.cause = numbers.ReplaceAllString(row.generalReason(), "") + p.Cause
	return row
}

// numbers matches the offsets and times in a reason.
var numbers = regexp.MustCompile(`\d+`)
