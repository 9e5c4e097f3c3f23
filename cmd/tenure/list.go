package main

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

type holderRow struct {
	Resource string          `json:"resource"`
	Held     bool            `json:"held"`
	Owner    string          `json:"owner"`
	Token    ownership.Token `json:"token"`
	Group    string          `json:"group,omitempty"`
	console.Revocation
}

func newHolderRow(h ownership.Holder, group string) holderRow {
	return holderRow{h.Resource, !h.Vacant(), h.Owner.String(), h.Token, group, console.RevocationOf(h)}
}

func (r holderRow) Cells() []string {
	cells := []string{r.Resource, cmp.Or(r.Owner, "(vacant)"), console.NonZero(r.Token), r.Group}
	if r.Group == "" {
		cells[2] += r.Note()
	} else {
		cells[3] += r.Note()
	}
	return cells
}

func (a *app) holderTable() *console.Table { return a.tableWithGroup("RESOURCE", "OWNER", "TOKEN") }

// tableWithGroup adds the column GROUP on Kafka.
func (a *app) tableWithGroup(header ...string) *console.Table {
	if a.Backend == a.Kafka.Name {
		header = append(header, "GROUP")
	}
	return a.Table(header...)
}

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [PREFIX]", Short: "List the held resources and owned shards", Args: cobra.MaximumNArgs(1),
		Long: `List the held resources and owned shards. A crashed owner is shown until its session has ended.

It reads all names, whatever the PREFIX, so use 'tenure holder' for one. It sorts only 1,000 rows at a time.
On Kafka, brokers hide the groups that you may not describe, so check the ACLs if the list is empty.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.list(cmd.Context(), cmp.Or(args...))
		},
	}
}

func (a *app) list(ctx context.Context, prefix string) error {
	list := listing[ownership.Holder]{
		observed: func(o ownership.Observer, ctx context.Context) iter.Seq2[ownership.Holder, error] {
			return o.List(ctx, prefix)
		},
		scanned: func(s groupscan.Snapshot) []ownership.Holder {
			return slices.DeleteFunc(s.Holders, func(h ownership.Holder) bool { return !strings.HasPrefix(h.Resource, prefix) })
		},
	}
	return a.printListing(ctx, a.holderTable(), func(b backend.Backend, t *console.Table) error {
		err := addFromGroups(ctx, a, b, t, list, newHolderRow)
		if err != nil || a.Backend == a.Kafka.Name { // On Kafka, the shards are the slots of their groups.
			return err
		}
		return a.addShards(ctx, b, t, prefix)
	})
}

// addShards adds the owned shards. A keyspace without the shard tables, or a role that cannot read them, is no failure.
func (a *app) addShards(ctx context.Context, b backend.Backend, t *console.Table, prefix string) error {
	sets, err := b.ShardSets(a.Bounded(ctx, console.DefaultTimeout))
	if errors.Is(err, ownership.ErrInvalid) {
		return nil
	}
	sets = slices.DeleteFunc(sets, func(s backend.SetLocation) bool {
		return !strings.HasPrefix(s.Name, prefix) && !strings.HasPrefix(prefix, s.Name+"/")
	})
	if err == nil {
		err = a.eachSet(ctx, sets, func(set shardSet) error { return addOwnedShards(t, set, prefix) })
	}
	if backend.IsDenied(err) {
		reason, _, _ := strings.Cut(err.Error(), "\n") // Each set has the same error.
		a.Notice("shards are not listed: %s", reason)
		return nil
	}
	return err
}

// listedShardRow is a shard among other resources, whose table has no column for the state.
type listedShardRow struct{ shardRow }

func (r listedShardRow) Cells() []string {
	cells := []string{r.Resource, r.Owner, console.NonZero(r.Token)}
	if r.State != shard.Running {
		cells[2] += " (" + string(r.State) + ")"
	}
	return cells
}

func addOwnedShards(t *console.Table, set shardSet, prefix string) error {
	for number, status := range set.Statuses() {
		r := newShardRow(shardRef{set, number}, status)
		if !r.Held || !strings.HasPrefix(r.Resource, prefix) {
			continue
		}
		if err := t.Add(listedShardRow{r}); err != nil {
			return err
		}
	}
	return nil
}

type memberRow struct {
	Owner   string `json:"owner"`
	Session string `json:"session"`
	Host    string `json:"host,omitempty"`
	Group   string `json:"group,omitempty"`
}

func newMemberRow(m ownership.Member, group string) memberRow {
	return memberRow{m.Owner.String(), m.Session, m.Host, group}
}

func (r memberRow) Cells() []string { return []string{r.Owner, r.Session, r.Host, r.Group} }

func (a *app) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use: "members", Short: "List the processes that have a live session", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			header := []string{"OWNER", "SESSION"}
			if a.Backend == a.Kafka.Name {
				header = append(header, "HOST", "GROUP")
			}
			return a.printListing(cmd.Context(), a.Table(header...), func(b backend.Backend, t *console.Table) error {
				list := listing[ownership.Member]{ownership.Observer.Members, func(s groupscan.Snapshot) []ownership.Member { return s.Members }}
				return addFromGroups(cmd.Context(), a, b, t, list, newMemberRow)
			})
		},
	}
}

// printListing connects and prints the rows that fill adds, even if it then fails.
func (a *app) printListing(ctx context.Context, t *console.Table, fill func(backend.Backend, *console.Table) error) error {
	b, err := a.Connect(a.Bounded(ctx, console.DefaultTimeout))
	if err != nil {
		return err
	}
	t.Sorted = true
	err = fill(b, t)
	if err != nil && t.HasOnlyHeader() { // A lone header would look like an empty result.
		return err
	}
	return cmp.Or(err, t.Flush())
}

// listing reads the items of one group, from an observer or from a snapshot.
type listing[T any] struct {
	observed func(ownership.Observer, context.Context) iter.Seq2[T, error]
	scanned  func(groupscan.Snapshot) []T
}

// addFromGroups streams the items of every group. --timeout does not bound the stream, because its reader may be slow.
func addFromGroups[T any, R console.Row](ctx context.Context, a *app, b backend.Backend, t *console.Table, list listing[T], toRow func(T, string) R) error {
	groups, err := b.Groups(a.Bounded(ctx, console.DefaultTimeout))
	if errors.Is(err, backend.ErrNoGroups) { // Kafka hides the groups that the user may not describe.
		a.Notice("%v", err)
		return nil
	}
	if err != nil {
		return err
	}
	var snapshots map[string]groupscan.Snapshot
	if k, ok := b.(*backend.Kafka); ok {
		snapshots = k.Snapshots(a.Bounded(ctx, console.DefaultTimeout), groups)
	}
	listGroup := func(group string) error {
		if s, found := snapshots[group]; found && s.Err == nil {
			for _, item := range list.scanned(s) {
				if err := t.Add(toRow(item, group)); err != nil {
					return err
				}
			}
			return nil
		}
		o, err := b.Observer(a.Bounded(ctx, console.DefaultTimeout), group)
		if err != nil {
			return err
		}
		defer o.Close(ctx)
		for item, err := range list.observed(o, ctx) {
			if err == nil {
				err = t.Add(toRow(item, group))
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	for _, group := range groups {
		err = errors.Join(err, listGroup(group))
	}
	return err
}
