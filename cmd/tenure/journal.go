package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/ownership"
)

type journalRow struct {
	Journal    string          `json:"journal"`
	Token      ownership.Token `json:"token"`
	Entry      int64           `json:"entry"`
	Committed  time.Time       `json:"committed,omitzero"`
	State      string          `json:"state"`
	Checkpoint string          `json:"checkpoint,omitempty"`
	Reason     string          `json:"reason,omitempty"`
}

func newJournalRow(name string, s cassandra.JournalStatus) journalRow {
	state := "ok"
	if s.Blocked != "" {
		state = "blocked"
	} else if s.Pending {
		state = "pending"
	}
	return journalRow{name, s.Token, s.Entry, s.Committed, state, s.Checkpoint, s.Blocked}
}

func (r journalRow) Cells() []string {
	return []string{r.Journal, console.NonZero(r.Token), console.NonZero(r.Entry), console.FormatTime(r.Committed), r.State, r.Checkpoint, r.Reason}
}

func (a *app) journalCommand() *cobra.Command {
	return &cobra.Command{
		Use: "journal [NAME...]", Short: "Show the last entry of each journal, and what blocks it",
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx := a.Bounded(cmd.Context(), console.DefaultTimeout)
			scans := a.ScanLimit(cmd.Context(), console.DefaultTimeout)
			admin, err := a.Journals(ctx)
			if err != nil {
				return err
			}
			var rows []journalRow
			if len(names) == 0 {
				rows, err = allJournals(scans, admin)
			} else {
				rows, err = a.namedJournals(ctx, admin, names)
			}
			if err != nil {
				return err
			}
			return console.PrintRows(a.Table("JOURNAL", "TOKEN", "ENTRY", "COMMITTED", "STATE", "CHECKPOINT", "REASON"), rows...)
		},
	}
}

func allJournals(scans console.ScanLimit, admin *cassandra.JournalAdmin) (rows []journalRow, _ error) {
	err := scans.Run(func(ctx context.Context, progress func()) error {
		journals, err := backend.ScanJournals(ctx, admin, progress)
		for _, j := range journals {
			err = cmp.Or(err, j.Err)
			rows = append(rows, newJournalRow(j.Name, j.JournalStatus))
		}
		return err
	})
	return rows, err
}

func (a *app) namedJournals(ctx context.Context, admin *cassandra.JournalAdmin, names []string) (rows []journalRow, _ error) {
	for _, name := range names {
		s, err := admin.Status(ctx, name)
		if err != nil {
			return nil, err
		}
		if !s.Token.Valid() {
			return nil, fmt.Errorf("keyspace %s has no journal %q", a.Keyspace, name)
		}
		rows = append(rows, newJournalRow(name, s))
	}
	return rows, nil
}

func (a *app) discardCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "discard JOURNAL ENTRY", Short: "Give up the refused statements of a blocked journal entry", Args: cobra.ExactArgs(2)}
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		entry, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil {
			return console.UsageError("ENTRY is %.60q: it must be the number that 'tenure status journal' shows", args[1])
		}
		ctx := a.Bounded(cmd.Context(), console.DefaultTimeout)
		journals, err := a.Journals(ctx)
		if err != nil {
			return err
		}
		s, err := journals.Status(ctx, name)
		if err != nil {
			return err
		}
		if s.Blocked == "" || s.Entry != entry {
			return fmt.Errorf("entry %d does not block journal %q; see 'tenure status journal'", entry, name)
		}
		a.Notice("entry %d of %q is blocked: %s", entry, name, s.Blocked)
		a.Notice("its unapplied statements will be lost, although they were committed; repairing the cause would keep them")
		if err := a.Confirm(*yes); err != nil {
			return err
		}
		if err = journals.Discard(a.Bounded(cmd.Context(), console.DefaultTimeout), name, entry); err == nil {
			a.Notice("discarded entry %d", entry)
		}
		return err
	}
	return cmd
}
