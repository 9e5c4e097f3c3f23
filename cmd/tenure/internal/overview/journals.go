package overview

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/cqlerror"
	"github.com/tenure-go/tenure/internal/retry"
)

// Every entry is pending while it is applied. It is a problem if it is older than maxPendingAge. A second reading must confirm that,
// because this host's clock may be wrong, and a busy journal always has some entry in flight.
const (
	maxPendingAge     = 30 * time.Second
	confirmationDelay = 2 * time.Second
)

func (s scope) readJournals(ctx context.Context, b *backend.Cassandra) error {
	journals, err := b.Journals(ctx)
	if err != nil {
		return err
	}
	names, err := journals.Names(ctx)
	oldEntries := make([]int64, len(names))
	backend.ForEach(names, func(i int, name string) {
		status, err := journals.Status(ctx, name)
		switch {
		case err != nil:
			s.addUnknown(kindJournal, name, err)
		case status.Pending && sinkadmin.BlockReason(status) == "" && time.Since(status.Committed).Abs() > maxPendingAge:
			oldEntries[i] = status.Entry
		default:
			s.add(s.journalRow(name, status))
		}
	})
	if slices.ContainsFunc(oldEntries, func(entry int64) bool { return entry != 0 }) {
		_ = retry.Sleep(ctx, confirmationDelay) // The reads report the end of ctx.
	}
	backend.ForEach(names, func(i int, name string) {
		if oldEntries[i] != 0 {
			s.confirmPending(ctx, journals, name, oldEntries[i])
		}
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
