package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func (b *Kafka) setAt(prefix, name string) (SetLocation, error) {
	cfg := kafka.Config{Group: prefix, Hooks: ownership.Hooks{OnTrouble(b.noticeConversion)}}
	store, err := kafka.Shards(cfg, b.Options...)
	return SetLocation{Name: name, Group: kafkaname.Shards(prefix, name), Store: store}, err
}

// slotGroups returns the sorted groups that have a slots topic and a claims topic, whether or not they have members.
func (b *Kafka) slotGroups(ctx context.Context) ([]string, error) {
	topics, err := b.Admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the topics: %w", err)
	}
	return slotGroupsIn(topics), nil
}

func slotGroupsIn(topics kadm.TopicDetails) (groups []string) {
	for topic := range topics {
		if group, ok := kafkaname.ParseSlots(topic); ok && topics.Has(kafkaname.Claims(group)) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return groups
}

// ShardSets returns the sets whose prefix or group is --group, or else those under every prefix.
func (b *Kafka) ShardSets(ctx context.Context) ([]SetLocation, error) {
	groups, err := b.slotGroups(ctx)
	if err != nil {
		return nil, err
	}
	return b.setsOf(groups)
}

// ShardSetsIn is ShardSets for a list of the topics.
func (b *Kafka) ShardSetsIn(topics kadm.TopicDetails) ([]SetLocation, error) {
	return b.setsOf(slotGroupsIn(topics))
}

func (b *Kafka) setsOf(groups []string) (sets []SetLocation, _ error) {
	for _, group := range groups {
		prefix, name := b.splitSetGroup(group)
		if prefix == "" || name == "" {
			continue
		}
		set, err := b.setAt(prefix, name)
		if err != nil {
			return nil, err
		}
		sets = append(sets, set)
	}
	return sets, nil
}

// splitSetGroup returns an empty name unless group is that of a set which --group covers.
func (b *Kafka) splitSetGroup(group string) (prefix, name string) {
	given := b.Env.Group
	if given == "" || given == group {
		prefix, name, _ = kafkaname.ParseShards(group)
		return prefix, name
	}
	if name, ok := strings.CutPrefix(group, kafkaname.ShardsPrefix(given)); ok {
		return given, name
	}
	return "", ""
}

func (b *Kafka) LocateSet(ctx context.Context, name string) (SetLocation, error) {
	group := b.Env.Group
	if group == "" {
		groups := b.groupsOfSet(ctx, name)
		if len(groups) > 1 {
			return SetLocation{}, console.UsageError("several groups have a shard set %q: choose one with --group: %s", name, strings.Join(groups, ", "))
		}
		group = cmp.Or(groups...)
	}
	prefix, _ := kafkaname.CutShardSet(group, name)
	return b.setAt(prefix, name)
}

// groupsOfSet prefers groups with members, and then the default group. It ignores errors, because the default group can
// be read without a list.
func (b *Kafka) groupsOfSet(ctx context.Context, name string) []string {
	ofAnotherSet := func(group string) bool {
		_, ok := kafkaname.CutShardSet(group, name)
		return !ok
	}
	active, _ := b.Groups(ctx)
	if active = slices.DeleteFunc(active, ofAnotherSet); len(active) > 0 {
		return active
	}
	all, _ := b.slotGroups(ctx)
	if slices.Contains(all, kafkaname.Shards("", name)) {
		return nil
	}
	return slices.DeleteFunc(all, ofAnotherSet)
}

func (b *Kafka) RevokedShards(ctx context.Context, group string) (map[ownership.Token]bool, error) {
	o, err := b.Observer(ctx, group)
	if err != nil {
		return nil, err
	}
	defer o.Close(ctx)
	revoked := map[ownership.Token]bool{}
	for h, err := range o.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		revoked[h.Token] = h.Revoked
	}
	return revoked, nil
}
