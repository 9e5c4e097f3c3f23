package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/ownership"
)

func (a *app) statusCommand() *cobra.Command {
	return parentCommand("status", "Show the state of shard sets, a sink or journals", a.shardsCommand(), a.sinkCommand(), a.journalCommand())
}

type partitionRow struct {
	Partition string `json:"partition"`
	Owner     string `json:"owner"`
	Offset    int64  `json:"offset"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
	State     string `json:"state"`
	Reason    string `json:"reason,omitempty"`
	revocation
}

func (r partitionRow) cells() []string {
	return []string{r.Partition, r.Owner, fmt.Sprint(r.Offset), fmt.Sprint(r.End), fmt.Sprint(r.Lag), r.State, r.Reason}
}

func (a *app) sinkCommand() *cobra.Command {
	return &cobra.Command{
		Use: "sink [GROUP]", Short: "Show the owner and lag of each partition of a sink or Worker", Args: cobra.MaximumNArgs(1),
		Long: "Show the owner and lag of each partition of a sink or Worker.\nWith --cassandra and --keyspace, also show blocked journals.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.group = cmp.Or(append(args, a.group)...); a.group == "" {
				return usageError("name the sink's consumer group")
			}
			ctx := a.bounded(cmd.Context(), defaultTimeout)
			b, err := a.connectKafka(ctx)
			if err != nil {
				return err
			}
			rows, err := b.partitionRows(ctx, a.group)
			if err != nil {
				return err
			}
			if a.cassandra.given() && a.keyspace != "" {
				if err := a.markBlocked(ctx, rows); err != nil { // The sink may use another layout.
					a.notice("journals were not checked: %v", err)
				}
			}
			return printRows(a.table("PARTITION", "OWNER", "OFFSET", "END", "LAG", "STATE", "REASON"), rows...)
		},
	}
}

// consumed returns a group's offsets, and the topics that it subscribes to or has offsets in.
func (b *kafkaBackend) consumed(ctx context.Context, group string) (kadm.OffsetResponses, []string, error) {
	described, describeErr := b.admin.DescribeGroups(ctx, group)
	offsets, fetchErr := b.admin.FetchOffsets(ctx, group)
	if err := cmp.Or(describeErr, fetchErr); err != nil {
		return nil, nil, fmt.Errorf("reading group %s, which needs the ACL Describe on the group: %w", group, err)
	}
	delete(offsets, cmp.Or(b.app.claimsTopic, group+claimsSuffix)) // Renewals commit there.
	members := described[group]
	topics := append(members.JoinTopics(), offsets.Partitions().Topics()...)
	if errors.Is(members.Err, kerr.GroupIDNotFound) {
		converted, _ := b.admin.DescribeConsumerGroups(ctx, group) // If it is denied, the offsets still show the topics.
		for _, m := range converted[group].Members {
			topics = append(topics, m.SubscribedTopics...)
		}
	}
	slices.Sort(topics)
	return offsets, slices.Compact(topics), nil
}

func (b *kafkaBackend) partitionRows(ctx context.Context, group string) (rows []partitionRow, _ error) {
	o, err := b.observe(ctx, group)
	if err != nil {
		return nil, err
	}
	defer o.Close(ctx)
	if o.Queued() {
		return nil, fmt.Errorf("group %s is not a sink or Worker: it is in the queue mode; use 'tenure list --group %[1]s'", group)
	}
	holders := map[string]ownership.Holder{}
	for h, err := range o.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		holders[h.Resource] = h
	}
	offsets, topics, err := b.consumed(ctx, group)
	if err != nil || len(topics) == 0 {
		return nil, cmp.Or(err, errors.New("the group has no members and no visible offsets; check the ACL Describe on its topics"))
	}
	if slices.Contains(topics, group+slotsSuffix) {
		return nil, fmt.Errorf("group %s is not a sink or Worker: it owns slots; use 'tenure list --group %[1]s' or 'tenure status shards'", group)
	}
	for _, topic := range topics {
		starts, startErr := b.admin.ListStartOffsets(ctx, topic)
		ends, endErr := b.admin.ListEndOffsets(ctx, topic)
		stable, stableErr := b.admin.ListCommittedOffsets(ctx, topic)
		if err := cmp.Or(startErr, endErr, stableErr, starts.Error(), ends.Error(), stable.Error()); err != nil {
			return nil, fmt.Errorf("reading offsets, which needs the ACL Describe on topic %s: %w", topic, err)
		}
		for p := range int32(len(ends[topic])) {
			name, start := fmt.Sprintf("%s/%d", topic, p), starts[topic][p].Offset
			r := partitionRow{Partition: name, Owner: holders[name].Owner.String(), Offset: start, End: ends[topic][p].Offset}
			r.revocation = revocationOf(holders[name])
			if committed, ok := offsets.Lookup(topic, p); ok && committed.At >= 0 {
				r.Offset = committed.At
			}
			r.Lag = max(0, r.End-r.Offset)
			r.State, r.Reason = r.diagnose(start, stable[topic][p].Offset)
			if r.State == "unowned" && b.conversion(group) != nil {
				r.Reason = "a KIP-848 consumer has joined the group"
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// diagnose compares the offset with the log's start and its last stable offset.
func (r partitionRow) diagnose(start, stable int64) (state, reason string) {
	switch {
	case r.Offset < start:
		return "blocked", fmt.Sprintf("unread records before offset %d were deleted", start)
	case r.Offset > r.End:
		return "blocked", "the topic was truncated or recreated"
	case r.Owner == "":
		return "unowned", "no member holds the partition"
	case r.Revoked:
		return "revoked", "the owner holds the partition until its work ends"
	case r.Lag == 0:
		return "ok", ""
	case r.Offset >= stable:
		return "behind", "a producer's transaction is open"
	}
	return "behind", ""
}

func (a *app) markBlocked(ctx context.Context, rows []partitionRow) error {
	journals, err := a.journals(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		s, err := journals.Status(ctx, a.group+"/"+rows[i].Partition)
		if err != nil {
			return err
		}
		if reason := blockReason(s); reason != "" {
			rows[i].State = "blocked"
			rows[i].Reason = reason
		}
	}
	return nil
}

// blockReason says why a sink's journal is blocked, or returns "".
func blockReason(s cassandra.JournalStatus) string {
	if s.Blocked != "" {
		return fmt.Sprintf("journal entry %d: %s", s.Entry, s.Blocked)
	}
	_, source, _ := strings.Cut(s.Checkpoint, " of ") // It follows the offset.
	position, _ := sinkpos.ParseText(source, 0)       // Other checkpoints have no block.
	if position.Block.Kind == "" {
		return ""
	}
	return fmt.Sprintf("the input has changed (%s); see Config.Accept", position.Block.Kind)
}
