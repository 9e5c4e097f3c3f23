package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// groupDescription is a group as its coordinator shows it. The zero value is a group that does not exist.
type groupDescription struct {
	members   map[string]groupMember // By member id.
	stable    bool                   // The group is classic and is not rebalancing.
	converted bool                   // The group has members and uses the KIP-848 protocol.
	hidden    bool                   // The coordinator withholds the member list, for lack of hiddenMembersACL.
}

const hiddenMembersACL = "Describe on every topic that the group's members consume"

// groupMember has an identity, assigned slots and owned slots only while its group is stable.
type groupMember struct {
	identity
	client, host string
	kip848       bool
	assigned     map[string]bool
	owned        []kmsg.ConsumerMemberMetadataOwnedPartition // As listed in its last JoinGroup.
}

// describeGroup describes a group of either protocol. It retries while the group has no coordinator, as on a new
// cluster, or while the client is finding the new one.
func describeGroup(ctx context.Context, cl *kgo.Client, cfg *Config) (groupDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*cfg.Timing.RequestTimeout)
	defer cancel()
	group, err := describeGroupOnce(ctx, cl, cfg)
	for backoff := txnclient.Backoff(); txnclient.Classify(err) == txnclient.Transient && backoff.Wait(ctx) == nil; {
		var again error
		group, again = describeGroupOnce(ctx, cl, cfg)
		if again == nil || ctx.Err() == nil { // The timeout must not hide the cause.
			err = again
		}
	}
	return group, err
}

func describeGroupOnce(ctx context.Context, cl *kgo.Client, cfg *Config) (groupDescription, error) {
	// Each request answers GROUP_ID_NOT_FOUND for a group of the other protocol. Before Kafka 4.0, a missing
	// group is not an error, so those brokers get only the first.
	group, err := describeClassicGroup(ctx, cl, cfg.Group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		group, err = describeConvertedGroup(ctx, cl, cfg.Group)
	}
	if errors.Is(err, kerr.GroupIDNotFound) { // The group may have been converted back in between.
		group, err = describeClassicGroup(ctx, cl, cfg.Group)
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return groupDescription{}, fmt.Errorf("describing group %s: %w", cfg.Group, kclient.WithACL(err, "Describe (to observe) or Read (to join) on group "+cfg.Group))
	}
	return group, nil
}

func describeClassicGroup(ctx context.Context, cl *kgo.Client, name string) (groupDescription, error) {
	groups, err := kadm.NewClient(cl).DescribeGroups(ctx, name)
	if err := cmp.Or(firstShardError(err), kclient.WithMessage(groups[name].Err, groups[name].ErrMessage)); err != nil {
		return groupDescription{}, err
	}
	group := groupDescription{members: map[string]groupMember{}, stable: groups[name].State == "Stable"}
	for _, described := range groups[name].Members {
		m := groupMember{client: described.ClientID, host: strings.TrimPrefix(described.ClientHost, "/")}
		if join, ok := described.Join.AsConsumer(); ok {
			m.identity = identityOf(join)
			m.owned = join.OwnedPartitions
		}
		if assignment, ok := described.Assigned.AsConsumer(); ok {
			m.assigned = assignedSlots(assignment)
		}
		group.members[described.MemberID] = m
	}
	return group, nil
}

func describeConvertedGroup(ctx context.Context, cl *kgo.Client, name string) (groupDescription, error) {
	const consumerProtocol = 1 // A MemberType.
	groups, err := kadm.NewClient(cl).DescribeConsumerGroups(ctx, name)
	switch err := cmp.Or(firstShardError(err), groups[name].Err); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return groupDescription{converted: true, hidden: true}, nil
	case errors.Is(err, kerr.UnsupportedVersion): // The brokers have KIP-848 disabled.
		return groupDescription{}, nil
	case err != nil:
		return groupDescription{}, err
	}
	// An empty group becomes classic at the next JoinGroup.
	group := groupDescription{members: map[string]groupMember{}, converted: len(groups[name].Members) > 0}
	for _, m := range groups[name].Members {
		group.members[m.MemberID] = groupMember{client: m.ClientID, host: strings.TrimPrefix(m.ClientHost, "/"), kip848: m.MemberType == consumerProtocol}
	}
	return group, nil
}

func firstShardError(err error) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return shards.Errs[0].Err
	}
	return err
}

// describeOwners is describeGroup, completed from the claims log. The log names the members that have no identity,
// such as those of the first release. If the member list is hidden, the result has the members that hold something.
func describeOwners(ctx context.Context, cl *kgo.Client, cfg *Config, log *claimlog.Log) (groupDescription, error) {
	group, err := describeGroup(ctx, cl, cfg)
	if group.hidden {
		group.members, err = probeMembers(ctx, cl, cfg, log.HoldingMembers())
	}
	if err != nil {
		return groupDescription{}, err
	}
	claimants := sync.OnceValue(log.Claimants)
	for id, m := range group.members {
		if m.Owner == "" {
			m.Owner = claimants()[id]
			group.members[id] = m
		}
	}
	return group, nil
}

// probeMembers returns those of ids that are members of a converted group. Such a group validates the member id in
// an OffsetFetch, which needs only the ACL Describe on the group.
func probeMembers(ctx context.Context, cl *kgo.Client, cfg *Config, ids []string) (map[string]groupMember, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*cfg.Timing.RequestTimeout)
	defer cancel()
	members := map[string]groupMember{}
	for _, id := range ids {
		group := kmsg.NewOffsetFetchRequestGroup()
		group.Group = cfg.Group
		group.MemberID = &id
		group.Topics = []kmsg.OffsetFetchRequestGroupTopic{} // Nil would fetch all offsets.
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Groups = append(req.Groups, group)
		resp, err := req.RequestWith(ctx, cl)
		if err == nil && len(resp.Groups) == 1 {
			err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
		}
		switch {
		case err == nil, errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.StaleMemberEpoch):
			members[id] = groupMember{}
		case !errors.Is(err, kerr.UnknownMemberID):
			return nil, fmt.Errorf("checking member %.100q of group %s: %w", id, cfg.Group, err)
		}
	}
	return members, nil
}
