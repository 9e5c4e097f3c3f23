package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

const ruleClassicProtocol = "must be classic, or Tenure's members take no new slots"

// inspectGroup looks for members that do not use Tenure. New leaves that to monitorGroup.
func (r *Report) inspectGroup(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	cl, err := kclient.New(cfg.adminTimeout(), opts)
	if err != nil {
		return err
	}
	defer cl.Close()
	group, err := cfg.groupInfo(cl).Describe(ctx)
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the group's members: %v", err))
	}
	if cfg.queueMode() {
		if len(group.Members) > 0 || group.Hidden {
			r.add(Warning, "group "+cfg.Group, "in use by consumers or by members with Slots or Topics", "must be empty before the queue mode can start",
				"finish the deploy that replaces them; if they belong to another service, give the locks a Group of their own")
		}
		return context.Cause(ctx)
	}
	if group.Converted {
		r.add(Warning, "the protocol of group "+cfg.Group, "KIP-848", ruleClassicProtocol, group.ConversionRemedy())
	}
	for _, member := range group.ForeignMembers() {
		r.add(Warning, member, "in group "+cfg.Group, "must use Tenure, or its partitions get no tenure",
			groupinfo.ForeignMemberRemedy(cfg.Slots > 0))
	}
	return context.Cause(ctx)
}

// checkNoConsumers refuses a group that has members although Tenure has never used it. A group that Tenure has used only
// gets a warning, so that a stray consumer cannot keep its processes from starting. So does one that cannot be read.
func checkNoConsumers(ctx context.Context, admin *kadm.Client, cfg Config, opts []kgo.Opt) error {
	members, consumers, err := membersWithoutClaims(ctx, admin, cfg, opts)
	if len(members) == 0 || len(consumers) < len(members) {
		return err
	}
	return otherConsumersError(cfg, consumers[0])
}

// checkNoMembers also refuses Tenure's own members. They use another claims topic, so their tokens are unrelated to ours.
func checkNoMembers(ctx context.Context, admin *kadm.Client, cfg Config, opts []kgo.Opt) error {
	members, consumers, err := membersWithoutClaims(ctx, admin, cfg, opts)
	switch {
	case len(members) == 0:
		return err
	case len(consumers) == len(members):
		return otherConsumersError(cfg, consumers[0])
	}
	return ownership.Invalid("topic "+cfg.ClaimsTopic, kclient.MissingTopic, fmt.Sprintf("must exist, because group %.60q already has members", cfg.Group),
		"give every member the same ClaimsTopic; if that topic was deleted, create it with CreateClaimsTopic")
}

func otherConsumersError(cfg Config, consumer string) error {
	return ownership.Invalid("Group", fmt.Sprintf("%.60q", cfg.Group),
		fmt.Sprintf("must not have other consumers, such as %s, because Tenure would take their partitions", consumer),
		"give Tenure a Group of its own; to replace the consumers, call CreateClaimsTopic, and then NewWorker, a sink, or New if the program reads the partitions itself")
}

// membersWithoutClaims names the group's members if the claims topic is unused. consumers are those that do not use Tenure.
func membersWithoutClaims(ctx context.Context, admin *kadm.Client, cfg Config, opts []kgo.Opt) (members, consumers []string, _ error) {
	if cfg.queueMode() { // It never joins the group.
		return nil, nil, nil
	}
	if unused, err := isUnused(ctx, admin, cfg.ClaimsTopic); !unused {
		return nil, nil, err
	}
	cl, err := kclient.New(cfg.adminTimeout(), opts)
	if err != nil {
		return nil, nil, err
	}
	defer cl.Close()
	group, err := cfg.groupInfo(cl).Describe(ctx)
	if kclient.IsUnanswered(err) && !errors.Is(err, context.DeadlineExceeded) { // A new cluster has no coordinator yet.
		return nil, nil, err
	}
	if len(group.Members) == 0 {
		return nil, nil, nil
	}
	// Another process may be starting. It writes to the claims topic before it joins.
	if unused, err := isUnused(ctx, admin, cfg.ClaimsTopic); !unused {
		return nil, nil, err
	}
	members = group.MemberNames(func(groupinfo.Member) bool { return true })
	consumers = group.MemberNames(func(m groupinfo.Member) bool { return m.Owner == "" })
	return members, consumers, nil
}

// isUnused reports whether a claims topic is missing or empty. It fails only if no broker answers.
func isUnused(ctx context.Context, admin *kadm.Client, topic string) (bool, error) {
	ends, err := admin.ListEndOffsets(ctx, topic)
	end, _ := ends.Lookup(topic, 0)
	err = cmp.Or(kclient.FirstShardError(err), ends.Error())
	if kclient.IsUnanswered(err) {
		return false, fmt.Errorf("listing the end of topic %s: %w", topic, err)
	}
	return errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && end.Offset == 0, nil
}
