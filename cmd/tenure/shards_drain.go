package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (a *app) drainCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "drain SET MEMBER", Short: "Move all shards off a member, and wait until they have moved",
		Long: "Move all shards off a member, and wait until they have moved.\n" +
			"MEMBER is NAME or NAME#NONCE. Its process keeps running, and takes no shards until it is restarted,\n" +
			"even if no other member is left. So drain one member at a time.\n" +
			"A member on probation cannot confirm a drain, so stop its process instead.\n" +
			"After a timeout, the request can still take effect for 2 minutes. Repeating the command is safe.",
		Args: cobra.ExactArgs(2), ValidArgsFunction: cobra.NoFileCompletions,
	}
	console.AddYesFlag(cmd.Flags(), &yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		reading := a.Bounded(cmd.Context(), time.Minute)
		b, err := a.Connect(reading)
		if err != nil {
			return err
		}
		set, err := a.openSet(reading, b, args[0])
		if err != nil {
			return err
		}
		member, err := findMember(set.Members(), args[1])
		if err != nil {
			return err
		}
		return a.drain(cmd.Context(), set, member, yes)
	}
	return cmd
}

// findMember accepts NAME#NONCE, or a name that only one member has.
func findMember(members []shard.MemberInfo, name string) (shard.MemberInfo, error) {
	var matches []shard.MemberInfo
	for _, m := range members {
		if m.Owner.String() == name {
			return m, nil
		}
		if m.Owner.Name == name {
			matches = append(matches, m)
		}
	}
	switch len(matches) {
	case 0:
		return shard.MemberInfo{}, fmt.Errorf("the set has no member %q; its members are: %s", name, quoteMembers(members))
	case 1:
		return matches[0], nil
	}
	return shard.MemberInfo{}, console.UsageError("several members are named %q: choose one of %s", name, quoteMembers(matches))
}

func quoteMembers(members []shard.MemberInfo) string {
	if len(members) == 0 {
		return "none"
	}
	var names []string
	for _, m := range members[:min(len(members), maxAffectedShown)] {
		names = append(names, strconv.Quote(m.Owner.String()))
	}
	if len(members) > len(names) {
		names = append(names, fmt.Sprintf("and %d more", len(members)-len(names)))
	}
	return strings.Join(names, ", ")
}

func (a *app) drain(ctx context.Context, set shardSet, m shard.MemberInfo, yes bool) error {
	if m.Draining && m.Shards == 0 {
		a.Notice("%s is already drained", m.Owner)
		return a.routeTable().Flush()
	}
	if err := set.checkDrain(m); err != nil {
		return err
	}
	a.Notice("draining %s, which owns %d of the %d shards of %s", m.Owner, m.Shards, set.Size(), set.Name())
	a.Notice("its process keeps running, and takes no shards until it is restarted")
	if err := a.Confirm(yes); err != nil {
		return err
	}
	m, err := findMember(set.Members(), m.Owner.String()) // The answer may have taken long.
	if err != nil {
		return fmt.Errorf("nothing was drained: %w", err)
	}
	if err := set.checkDrain(m); err != nil {
		return err
	}
	owned := set.shardsOf(m.Owner)
	err = a.carryOut(a.Bounded(ctx, time.Minute), request{
		send:    func(ctx context.Context) error { return set.RequestDrain(ctx, m.Owner) },
		pending: func() string { return set.pendingDrain(m.Owner, owned) },
	})
	if err != nil {
		return err
	}
	a.Notice("%s is drained; shards moved: %d", m.Owner, len(owned))
	statuses := set.Statuses()
	routes := make([]routeRow, len(owned))
	for i, number := range owned {
		routes[i] = newRouteRow(number, statuses[number])
	}
	return console.PrintRows(a.routeTable(), routes...)
}

func (s shardSet) checkDrain(m shard.MemberInfo) error {
	if m.Probation { // It could not confirm the request.
		return fmt.Errorf("nothing was drained: %q is on probation and owns no shards; stop its process to keep it out", m.Owner)
	}
	if m.Shards == 0 && m.Target == 0 {
		return nil
	}
	if err := s.checkReceivers(m.Owner, m.Shards); err != nil {
		return fmt.Errorf("nothing was drained: %w", err)
	}
	return nil
}

func (s shardSet) shardsOf(member ownership.Owner) (numbers []int) {
	for number := range s.Size() {
		if route, _ := s.Lookup(number); route.Owner == member {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// pendingDrain returns "" once the member takes no shards, and those that it owned have other owners. A drained member
// stays in the set on Cassandra, and leaves it on Kafka.
func (s shardSet) pendingDrain(member ownership.Owner, owned []int) string {
	if left := len(s.shardsOf(member)); left > 0 {
		return fmt.Sprintf("%q still owns %d of the shards", member, left)
	}
	unowned := 0
	for _, number := range owned {
		if _, ok := s.Lookup(number); !ok {
			unowned++
		}
	}
	if unowned > 0 {
		if err := s.checkReceivers(member, 0); err != nil { // Another member may have been drained meanwhile.
			return fmt.Sprintf("%d shards are unowned: %v", unowned, err)
		}
		return fmt.Sprintf("no member has taken %d of the shards that %q owned", unowned, member)
	}
	if slices.ContainsFunc(s.Members(), func(m shard.MemberInfo) bool { return m.Owner == member && !m.Draining }) {
		return fmt.Sprintf("%q has not confirmed it", member)
	}
	return ""
}
