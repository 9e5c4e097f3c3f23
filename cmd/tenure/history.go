package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

type eventRow struct {
	Time   time.Time       `json:"time,omitzero"`
	Event  kafka.EventKind `json:"event"`
	Owner  string          `json:"owner"`
	Token  ownership.Token `json:"token"`
	Detail string          `json:"detail,omitempty"`
	console.Revocation
}

func (r eventRow) Cells() []string {
	last := console.NonZero(r.Token) + r.Note()
	if r.Detail != "" {
		last = cmp.Or(last, "-") + " (" + r.Detail + ")"
	}
	return []string{console.FormatTime(r.Time), string(r.Event), r.Owner, last}
}

func (a *app) historyCommand() *cobra.Command {
	cmd := resourceCommand("history", "Show the stored claims and releases of a resource, and the repairs of a sink's partition", func(ctx context.Context, resource string) error {
		ctx = a.Bounded(ctx, console.DefaultTimeout)
		t, h, err := a.readHolder(ctx, resource)
		if err != nil {
			return err
		}
		var rows []eventRow
		switch o := t.Observer.(type) {
		case nil:
			return backend.ErrNeverHeld
		case *kafka.Observer:
			events, err := o.History(ctx, resource)
			if err != nil {
				return err
			}
			for _, e := range events {
				rows = append(rows, eventRow{Time: e.Time, Event: e.Kind, Owner: e.Owner.String(), Token: e.Token})
			}
			requests, err := sinkctl.Requests(ctx, access.Of(o).SinkControl(), resource)
			if err != nil {
				return err
			}
			rows = insertRequests(rows, requests)
		default:
			a.Notice("Cassandra stores only the current grant; use 'tenure watch' to record changes")
			if !h.Vacant() {
				rows = append(rows, eventRow{Event: kafka.Held, Owner: h.Owner.String(), Token: h.Token, Revocation: console.RevocationOf(h)})
			}
		}
		return console.PrintRows(a.Table("TIME", "EVENT", "OWNER", "TOKEN"), rows...)
	})
	cmd.Long = cmd.Short + `.

The record is not complete. Kafka has what compaction has kept, and a sink's repairs for 90 days.
Cassandra stores only the current owner.`
	return cmd
}

// insertRequests places each request of an operator by its time. The other rows keep the order of the log.
func insertRequests(rows []eventRow, requests []sinkctl.Request) []eventRow {
	for _, r := range requests {
		if r.Action == sinkctl.SeekPause {
			continue
		}
		row := eventRow{Time: r.Time, Event: kafka.EventKind(r.Action), Detail: sinkadmin.DescribeRequest(r)}
		if r.Result != nil {
			row.Time = r.Result.Time
			row.Owner = r.Result.Owner
			row.Token = r.Result.Token
		}
		i := slices.IndexFunc(rows, func(other eventRow) bool { return other.Time.After(row.Time) })
		if i < 0 {
			i = len(rows)
		}
		rows = slices.Insert(rows, i, row)
	}
	return rows
}
