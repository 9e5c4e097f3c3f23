package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
)

// sinkRow sums up a sink or Worker. State and Reason are those of its worst partition.
type sinkRow struct {
	Group      string   `json:"group"`
	Topics     []string `json:"topics"`
	Partitions int      `json:"partitions"`
	Blocked    int      `json:"blocked"`
	Lag        int64    `json:"lag"`
	State      string   `json:"state"`
	Reason     string   `json:"reason,omitempty"`
}

func (r sinkRow) Cells() []string {
	return []string{r.Group, strings.Join(r.Topics, ","), fmt.Sprint(r.Partitions), fmt.Sprint(r.Blocked), fmt.Sprint(r.Lag), r.State, r.Reason}
}

var worstStatesFirst = []string{"quarantined", "blocked", "failing", "stalled", "unowned", "disagrees", "paused", "revoked", "restoring", "behind", "ok"}

func newSinkRow(group string, partitions []PartitionRow) sinkRow {
	r := sinkRow{Group: group, Partitions: len(partitions)}
	for _, p := range partitions {
		topic, _, _ := strings.Cut(p.Partition, "/")
		r.Topics = append(r.Topics, topic)
		r.Lag += p.Lag
		if p.State == "blocked" || p.State == "quarantined" {
			r.Blocked++
		}
	}
	r.Topics = slices.Compact(r.Topics)
	worst := slices.MinFunc(partitions, func(a, b PartitionRow) int {
		byState := cmp.Compare(slices.Index(worstStatesFirst, a.State), slices.Index(worstStatesFirst, b.State))
		return cmp.Or(byState, cmp.Compare(min(1, len(b.Reason)), min(1, len(a.Reason))))
	})
	r.State = worst.State
	if worst.Reason != "" {
		r.Reason = worst.Partition + ": " + worst.Reason
	}
	return r
}

// listSinks shows a group that cannot be read as an error, so that it does not hide the others.
func listSinks(ctx context.Context, env *backend.Env, b *backend.Kafka) error {
	groups, err := sinkCandidates(ctx, b)
	if err != nil {
		return err
	}
	rows := make([]sinkRow, len(groups))
	backend.ForEachGroup(groups, func(i int, group string) {
		switch partitions, err := partitionRows(ctx, b, group); {
		case err == nil:
			rows[i] = newSinkRow(group, partitions)
		case !errors.Is(err, errNotSink) && !errors.Is(err, errNoTopics):
			rows[i] = sinkRow{Group: group, State: "error", Reason: err.Error()}
		}
	})
	rows = slices.DeleteFunc(rows, func(r sinkRow) bool { return r.Group == "" })
	if len(rows) == 0 {
		env.Notice("no sink or Worker is visible; if one exists, name its group, and check the ACLs Describe on the group and its topics")
	}
	return console.PrintRows(env.Table("GROUP", "TOPICS", "PARTITIONS", "BLOCKED", "LAG", "STATE", "REASON"), rows...)
}

// sinkCandidates returns the sorted groups of Tenure that have a claims topic, and neither a slots topic nor sessions of the queue mode.
func sinkCandidates(ctx context.Context, b *backend.Kafka) (names []string, _ error) {
	topics, topicsErr := b.Admin.ListTopics(ctx)
	groups, groupsErr := b.Admin.ListGroups(ctx)
	if err := cmp.Or(topicsErr, groupsErr); err != nil {
		return nil, fmt.Errorf("listing the groups: %w; name the sink's group", err)
	}
	queued := map[string]bool{}
	for name := range groups {
		if service, ok := kafkaname.ParseSession(name); ok {
			queued[service] = true
		}
	}
	for _, group := range groups.Groups() {
		if topics.Has(kafkaname.Claims(group)) && !topics.Has(kafkaname.Slots(group)) && !queued[group] {
			names = append(names, group)
		}
	}
	return b.OwnGroups(ctx, topics, groups, names), nil
}
