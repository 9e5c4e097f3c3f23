package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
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

// foreignMemberRemedy says what to do about a member that does not use Tenure. In another group, a consumer that is
// being replaced would process every record a second time.
func foreignMemberRemedy(cfg *Config) string {
	if cfg.Slots > 0 {
		return "stop it or give it another group"
	}
	return "this is expected while Workers replace the group's consumers; otherwise stop it"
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
