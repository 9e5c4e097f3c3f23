package main

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/ownership"
)

type holderRow struct {
	Resource string          `json:"resource"`
	Held     bool            `json:"held"`
	Owner    string          `json:"owner"`
	Token    ownership.Token `json:"token"`
	Group    string          `json:"group,omitempty"`
	revocation
}

func newHolderRow(h ownership.Holder, group string) holderRow {
	return holderRow{h.Resource, !h.Vacant(), h.Owner.String(), h.Token, group, revocationOf(h)}
}

func (r holderRow) cells() []string {
	cells := []string{r.Resource, cmp.Or(r.Owner, "(vacant)"), nonZero(r.Token), r.Group}
	if r.Group == "" {
		cells[2] += r.note()
	} else {
		cells[3] += r.note()
	}
	return cells
}

func (a *app) holderTable() *table {
	if a.backend == a.kafka.name {
		return a.table("RESOURCE", "OWNER", "TOKEN", "GROUP")
	}
	return a.table("RESOURCE", "OWNER", "TOKEN")
}

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [PREFIX]", Short: "List the held resources", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list := func(o ownership.Observer, ctx context.Context) iter.Seq2[ownership.Holder, error] {
				return o.List(ctx, cmp.Or(args...))
			}
			return listAll(cmd.Context(), a, a.holderTable(), list, newHolderRow)
		},
	}
}

type memberRow struct {
	Owner   string `json:"owner"`
	Session string `json:"session"`
	Host    string `json:"host,omitempty"`
	Group   string `json:"group,omitempty"`
}

func (r memberRow) cells() []string { return []string{r.Owner, r.Session, r.Host, r.Group} }

func (a *app) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use: "members", Short: "List the processes that have a live session", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			header := []string{"OWNER", "SESSION"}
			if a.backend == a.kafka.name {
				header = append(header, "HOST", "GROUP")
			}
			return listAll(cmd.Context(), a, a.table(header...), ownership.Observer.Members, func(m ownership.Member, group string) memberRow {
				return memberRow{m.Owner.String(), m.Session, m.Host, group}
			})
		},
	}
}

// listAll streams the items of every group. --timeout does not bound the stream, because its reader may be slow.
func listAll[T any, R row](ctx context.Context, a *app, t *table, list func(ownership.Observer, context.Context) iter.Seq2[T, error], toRow func(T, string) R) error {
	connecting := a.bounded(ctx, defaultTimeout)
	b, err := a.connect(connecting)
	if err != nil {
		return err
	}
	groups, err := b.groups(connecting)
	if err != nil {
		return err
	}
	t.sorted = true
	listGroup := func(group string) error {
		o, err := b.observer(a.bounded(ctx, defaultTimeout), group)
		if err != nil {
			return err
		}
		defer o.Close(ctx)
		for item, err := range list(o, ctx) {
			if err == nil {
				err = t.add(toRow(item, group))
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
	if err != nil && !t.json && len(t.block) == 0 { // A lone header would look like an empty result.
		return err
	}
	return cmp.Or(err, t.flush())
}
