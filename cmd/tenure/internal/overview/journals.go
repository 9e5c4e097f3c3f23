package overview

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// Every entry is pending while it is applied. It is a problem if it is older than maxPendingAge. A second reading must confirm that,
// because this host's clock may be wrong, and a busy journal always has some entry in flight.
const (
	maxPendingAge     = 30 * time.Second
	confirmationDelay = 2 * time.Second
)

func (s scope) readJournals(ctx context.Context, b *backend.Cassandra, progress func()) error {
	admin, err := b.Journals(ctx)
	if err != nil {
		return err
	}
	journals, err := backend.ScanJournals(ctx, admin, progress)
	var old []backend.Journal
	for _, j := range journals {
		switch {
		case j.Err != nil:
			s.addUnknown(kindJournal, j.Name, j.Err)
		case j.Pending && sinkadmin.BlockReason(j.JournalStatus) == "" && time.Since(j.Committed).Abs() > maxPendingAge:
			old = append(old, j)
		default:
			s.add(s.journalRow(j.Name, j.JournalStatus))
		}
	}
	if len(old) > 0 {
		_ = retry.Sleep(ctx, confirmationDelay) // The reads report the end of ctx.
	}
	backend.ForEach(old, func(_ int, j backend.Journal) {
		s.confirmPending(ctx, admin, j.Name, j.Entry)
		progress()
	})
	return err
}

func (s scope) confirmPending(ctx context.Context, journals *cassandra.JournalAdmin, name string, entry int64) {
	status, err := journals.Status(ctx, name)
	switch {
	case err != nil:
		s.addUnknown(kindJournal, name, err)
	case status.Pending && status.Entry == entry && status.Blocked == "":
		const reason = "a committed write is not fully applied; the journal's next takeover applies it, " +
			"and so does a process that has a journal with its tables open, within about an hour"
		s.add(Row{Kind: kindJournal, Name: name, Health: Problem, State: "pending", Reason: reason, Next: s.command("status journal", name)})
	default:
		s.add(s.journalRow(name, status))
	}
}

func (s scope) journalRow(name string, status cassandra.JournalStatus) Row {
	reason := sinkadmin.BlockReason(status)
	if reason == "" {
		return Row{Kind: kindJournal, Name: name, Health: Healthy, State: "ok"}
	}
	if status.Blocked != "" {
		reason, _, _ = strings.Cut(status.Blocked, "; "+cqlerror.BlockedRemedy)
		reason += "; repair the cause, and the owner completes the entry; or lose its refused statements with: " + s.command("discard", name, fmt.Sprint(status.Entry))
	}
	return Row{Kind: kindJournal, Name: name, Health: Problem, State: "blocked", Reason: reason, Next: s.command("status journal", name)}
}
