package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/kafka"
)

// Summary is what a bare 'tenure status' needs of a partition.
type Summary struct {
	PartitionRow
	Healthy bool
	// Suspect means that the partition's owners keep crashing. They cannot publish that, so the other fields ignore it.
	Suspect bool
	// Cause is the kind of error that the owner has published, or "".
	Cause string
	// Repair is a command that ends the problem and neither loses nor repeats a record, or "".
	Repair string
	// Commands are those that Reason can contain.
	Commands []string
	// Changelog is the topic of a Worker's state, or "". It must have as many partitions as the input, which has Siblings.
	Changelog string
	Siblings  int
}

// healthyStates need no operator. Every other state is a problem.
var healthyStates = []string{"ok", "behind", "restoring", "revoked"}

// Summarize returns the partitions of an observer's group. It returns none if no process of Tenure is known to have owned one.
func Summarize(ctx context.Context, b *backend.Kafka, group string, o *kafka.Observer) (summaries []Summary, _ error) {
	v := &sinkView{backend: b, group: group, observer: o, log: access.Of(o).SinkControl()}
	partitions, err := v.partitions(ctx)
	if errors.Is(err, errNotSink) || errors.Is(err, errNoTopics) {
		return nil, nil
	}
	if err != nil || !slices.ContainsFunc(partitions, v.wasOwned) {
		return nil, err
	}
	topics := v.ownedTopics(partitions)
	numbered := topics
	if sinkctl.PatternOf(v.log, group) != nil {
		numbered = nil
	}
	suspects, err := quarantine.Suspects(ctx, v.log, quarantine.TopicsScope(numbered))
	if err != nil {
		return nil, err
	}
	total := map[string]int{}
	paused := map[string]int{}
	for _, p := range partitions {
		total[p.topic]++
		if p.pause.Paused {
			paused[p.topic]++
		}
	}
	for _, p := range partitions {
		s := v.summarize(ctx, p)
		s.Suspect = slices.Contains(topics, p.topic) && suspects[quarantine.PartitionNumber(numbered, p.topic, p.id)]
		s.Siblings = total[p.topic]
		if s.State == "paused" && paused[p.topic] == total[p.topic] {
			s.Repair = sinkctl.Command("resume", group, p.topic)
		}
		summaries = append(summaries, s)
	}
	return summaries, nil
}

// ownedTopics returns the sorted topics, without those that are joined to another.
func (v *sinkView) ownedTopics(partitions []sinkPartition) (topics []string) {
	joined := map[string]bool{}
	for _, p := range partitions {
		topics = append(topics, p.topic)
		if last := sinkctl.StatusOf(v.log, p.name); last != nil && last.JoinedTo != "" {
			joined[p.topic] = true
		}
	}
	return slices.DeleteFunc(slices.Compact(topics), func(topic string) bool { return joined[topic] })
}

func (v *sinkView) wasOwned(p sinkPartition) bool {
	return !p.holder.Vacant() || sinkctl.StatusOf(v.log, p.name) != nil || p.groupOffset >= 0 && !p.foreign
}

func (v *sinkView) summarize(ctx context.Context, p sinkPartition) Summary {
	s := Summary{PartitionRow: v.row(ctx, p)}
	switch {
	case !slices.Contains(healthyStates, s.State):
	case s.Paused:
		s.State = "paused"
	case slowNote(p) != "" && s.State != "restoring":
		s.State = "slow"
		s.Reason += fmt.Sprintf("; check what %s waits for, or restart it", p.holder.Owner.Name)
	case p.awaitsLongTransaction():
		s.State = "waiting"
		s.Reason = "a producer's transaction has been open for more than a minute; restart the producer that the owner's log names, or wait for the transaction's timeout"
	case s.State == "ok" && timersNote(p) != "" && time.Since(p.status.TimersLate) > 2*time.Minute: // A failover delays them by up to one.
		s.State = "late"
	case v.missedPeriodsNote(p) != "":
		s.State = "late"
	default:
		s.Healthy = true
	}
	if p.status != nil {
		s.Cause = p.status.Cause
	}
	resume := sinkctl.Command("resume", v.group, p.name)
	s.Repair = s.Remedy
	if s.State == "paused" && s.Paused {
		s.Repair = resume
	}
	s.Commands = []string{resume}
	switch {
	case s.Remedy != "":
		s.Commands = append(s.Commands, s.Remedy)
	case s.Change == sinkctl.OtherGroup:
		s.Commands = append(s.Commands, p.change().GroupCommands(v.group, p.name)...)
	case s.Timer == sinkctl.MissedPeriods:
		s.Commands = append(s.Commands, sinkctl.Command("skip", v.group, p.topic, string(s.Timer)))
	case s.Timer != "":
		s.Commands = append(s.Commands, sinkctl.Command("skip", v.group, p.name, string(s.Timer)))
	case s.Record != nil:
		s.Commands = append(s.Commands, sinkctl.SkipCommand(v.group, p.name, *s.Record))
	}
	if last := cmp.Or(sinkctl.StatusOf(v.log, p.name), &sinkctl.Status{}); last.Stateful && p.topicID != "" {
		s.Changelog = last.LastState.Changelog
	}
	return s
}

func (p sinkPartition) awaitsLongTransaction() bool {
	return p.status != nil && p.status.LongTransaction != nil && *p.status.LongTransaction == p.stable && p.stable < p.end
}
