package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/ownership"
)

// maxWaitersShown limits the table. JSON has all waiters.
const maxWaitersShown = 20

type waiterRow struct {
	Position int       `json:"position"`
	Owner    string    `json:"owner"`
	Since    time.Time `json:"since,omitzero"`
}

func (r waiterRow) Cells() []string {
	return []string{strconv.Itoa(r.Position), r.Owner, console.FormatTime(r.Since)}
}

// tenureRow is a holder with the start of its tenure.
type tenureRow struct {
	holderRow
	Since time.Time `json:"since,omitzero"`

	columns int // of the table, before SINCE
}

func (r tenureRow) Cells() []string {
	return append(r.holderRow.Cells()[:r.columns], console.FormatTime(r.Since))
}

// queueRow is a holder and its waiters as one JSON object.
type queueRow struct {
	tenureRow
	Waiters        []waiterRow `json:"waiters,omitempty"`
	WaitersUnknown bool        `json:"waiters_unknown,omitempty"`
}

// printQueue prints a holder and then its waiters. A failure to read the waiters is only a warning.
func (a *app) printQueue(ctx context.Context, t target, h ownership.Holder) error {
	since, err := backend.HeldSince(ctx, t.Observer, h)
	if err != nil {
		a.Notice("the start of the tenure is not shown: %v", err)
	}
	header := a.holderTable().Header
	holder := tenureRow{newHolderRow(h, t.group), since, len(header)}
	if a.JSON {
		waiters, ok := a.readWaiters(ctx, t, h.Resource)
		return console.WriteJSON(a.Stdout, queueRow{holder, waiters, !ok})
	}
	if err := console.PrintRows(a.Table(append(header, "SINCE")...), holder); err != nil {
		return err
	}
	waiters, _ := a.readWaiters(ctx, t, h.Resource)
	return a.printWaiters(waiters)
}

// readWaiters warns and returns false if the waiters cannot be read.
func (a *app) readWaiters(ctx context.Context, t target, resource string) (rows []waiterRow, ok bool) {
	lister, ok := t.Observer.(ownership.WaiterLister)
	if !ok { // No group has the resource.
		return nil, true
	}
	waiters, err := lister.Waiters(ctx, resource)
	if err != nil {
		a.Notice("the waiters are not shown: %v", err)
		return nil, false
	}
	for i, w := range waiters {
		rows = append(rows, waiterRow{i + 1, w.Owner.String(), w.Since})
	}
	return rows, true
}

func (a *app) printWaiters(waiters []waiterRow) error {
	if len(waiters) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(a.Stdout); err != nil {
		return err
	}
	shown := min(len(waiters), maxWaitersShown)
	err := console.PrintRows(a.Table("POSITION", "WAITER", "SINCE"), waiters[:shown]...)
	if err == nil && shown < len(waiters) {
		_, err = fmt.Fprintf(a.Stdout, "and %d more; --json shows all\n", len(waiters)-shown)
	}
	return err
}
