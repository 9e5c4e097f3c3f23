package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

const ruleClassicProtocol = "must be classic, or Tenure's members take no new slots"

// inspectGroup looks for members that do not use Tenure. New leaves that to monitorGroup.
func (r *Report) inspectGroup(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	cl, err := kclient.New(cfg.Timing.RequestTimeout, opts)
	if err != nil {
		return err
	}
	defer cl.Close()
	group, err := describeGroup(ctx, cl, &cfg)
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the group's members: %v", err))
	}
	if cfg.queueMode() {
		if len(group.members) > 0 || group.hidden {
			r.add(Warning, "group "+cfg.Group, "in use by consumers or by members with Slots or Topics", "must be empty before the queue mode can start",
				"stop them, or give the locks a Group of their own")
		}
		return context.Cause(ctx)
	}
	if group.converted {
		r.add(Warning, "the protocol of group "+cfg.Group, "KIP-848", ruleClassicProtocol, group.conversionRemedy())
	}
	for _, member := range group.foreignMembers(&cfg) {
		r.add(Warning, member, "in group "+cfg.Group, "must use Tenure, or its partitions get no tenure",
			foreignMemberRemedy(&cfg)+", unless it runs Tenure's first release")
	}
	return context.Cause(ctx)
}

// checkNoConsumers refuses a group that has members although Tenure has never used it. A group that Tenure has used only
// gets a warning, so that a stray consumer cannot keep its processes from starting. So does one that cannot be read.
func checkNoConsumers(ctx context.Context, admin *kadm.Client, cfg Config, opts []kgo.Opt) error {
	if cfg.queueMode() || !isUnused(ctx, admin, cfg.ClaimsTopic) { // The queue mode never joins the group.
		return nil
	}
	cl, err := kclient.New(cfg.Timing.RequestTimeout, opts)
	if err != nil {
		return err
	}
	defer cl.Close()
	group, _ := describeGroup(ctx, cl, &cfg)
	consumers := group.memberNames(func(m groupMember) bool { return m.Owner == "" })
	// Another process may be starting. It writes to the claims topic before it joins.
	if len(consumers) == 0 || len(consumers) < len(group.members) || !isUnused(ctx, admin, cfg.ClaimsTopic) {
		return nil
	}
	return ownership.Invalid("Group", fmt.Sprintf("%.60q", cfg.Group),
		fmt.Sprintf("must not have other consumers, such as %s, because Open would take their partitions and read none", consumers[0]),
		"give Tenure a Group of its own; to replace the consumers, use NewWorker, or New if the program reads the partitions itself")
}

// isUnused reports whether a claims topic is missing or empty.
func isUnused(ctx context.Context, admin *kadm.Client, topic string) bool {
	ends, err := admin.ListEndOffsets(ctx, topic)
	end, _ := ends.Lookup(topic, 0)
	err = cmp.Or(err, ends.Error())
	return errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && end.Offset == 0
}

// foreignMemberRemedy says what to do about a member that does not use Tenure. In another group, a consumer that is
// being replaced would process every record a second time.
func foreignMemberRemedy(cfg *Config) string {
	if cfg.Slots > 0 {
		return "stop it or give it another group"
	}
	return "this is expected while Workers replace the group's consumers; otherwise it misses the partitions that Tenure's members have, so give them a Group of their own, or stop it"
}

// foreignMembers names the members of a stable classic group that have no known owner.
func (g groupDescription) foreignMembers(cfg *Config) []string {
	return g.memberNames(func(m groupMember) bool {
		// An unassigned member of a slots group is most likely a standby of the first release.
		return g.stable && m.Owner == "" && (len(m.assigned) > 0 || cfg.Slots == 0)
	})
}

func (g groupDescription) memberNames(include func(groupMember) bool) (names []string) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if m := g.members[id]; include(m) {
			names = append(names, fmt.Sprintf("member %.100q (client %.60q at %.60q)", id, m.client, m.host))
		}
	}
	return names
}

// conversionError returns ErrGroupConverted with its remedy, or nil for a classic group.
func (g groupDescription) conversionError() error {
	if !g.converted {
		return nil
	}
	return fmt.Errorf("%w; %s", ErrGroupConverted, g.conversionRemedy())
}

func (g groupDescription) conversionRemedy() string {
	const remedy, maxNamed = "stop the KIP-848 consumers or give them another group", 3
	names := g.memberNames(func(m groupMember) bool { return m.kip848 })
	switch {
	case g.hidden:
		return remedy + "; to see them, grant the ACL " + hiddenMembersACL
	case len(names) == 0:
		return "no KIP-848 consumer is left, but group.consumer.migration.policy forbids a downgrade, so stop all members and then start them"
	case len(names) > maxNamed:
		names = append(names[:maxNamed], fmt.Sprint("and ", len(names)-maxNamed, " more"))
	}
	return remedy + ": " + strings.Join(names, ", ")
}
