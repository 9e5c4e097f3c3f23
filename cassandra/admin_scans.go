package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// This file has the reads of whole tables that the command reaches through package access.

// Scan visits the status of every journal, with one request for each page of rows. It leaves Blocked empty. The rows of a journal can
// be on two pages, so confirm Pending with [JournalAdmin.Status].
func (journalInternals) Scan(ctx context.Context, a *JournalAdmin, visit func(name string, status JournalStatus)) error {
	log := a.j.log
	const format = "SELECT journal, item, entry_id, checkpoint, %s FROM %s.%s PER PARTITION LIMIT 2"
	cql := fmt.Sprintf(format, cqlname.FenceColumn, cqlclient.Quote(a.j.cfg.Keyspace), cqlname.JournalTable)
	var last journalRow
	var head []journalRow // those of the last journal that readHead would return
	finishJournal := func() {
		if last.name != "" {
			visit(last.name, statusOf(stateOf(head), last.token))
		}
		head = nil
	}
	read := cqlclient.Statement{CQL: cql, PageSize: scanPageSize}
	for row, err := range cqlclient.Scan(ctx, log.client, log.cfg.RequestTimeout, (*journalRow).destinations, read) {
		if err != nil {
			return fmt.Errorf("reading the journals: %w", cqlclient.Explain(err))
		}
		if row.name != last.name {
			finishJournal()
		}
		last = row
		if row.item <= "entry" {
			head = append(head, row)
		}
	}
	finishJournal()
	return nil
}

// ListPages is List with one call for each page of rows, also if it has no holder. The map has the start of each tenure.
func (i observerInternals) ListPages(ctx context.Context, prefix string, visit func([]ownership.Holder, map[string]time.Time) error) error {
	if err := i.o.listPages(ctx, prefix, visit); err != nil {
		return fmt.Errorf("listing holders: %w", err)
	}
	return nil
}
