package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/ownership"
)

const (
	maxLocks     = 10
	maxCellWidth = 48
)

// Lock is a held resource. It is no Row, because it has no health: nothing records that its owner's work succeeds.
type Lock struct {
	Name  string          `json:"name"`
	Owner string          `json:"owner"`
	Token ownership.Token `json:"token"`
	Since time.Time       `json:"since,omitzero"`
	console.Revocation
}

func locksOf(holders []ownership.Holder, since map[string]time.Time) (locks []Lock) {
	for _, h := range holders {
		locks = append(locks, Lock{Name: h.Resource, Owner: h.Owner.String(), Token: h.Token, Since: since[h.Resource], Revocation: console.RevocationOf(h)})
	}
	slices.SortFunc(locks, func(a, b Lock) int { return cmp.Compare(a.Name, b.Name) })
	return locks
}

// readLocks adds the held resources to the row of a keyspace or group. A search that runs out of time is no failure.
func (s scope) readLocks(ctx context.Context, o ownership.Observer, row *Row, progress func()) error {
	if !s.WithLocks || row.Processes == 0 {
		return nil
	}
	holders, since, err := backend.ScanHolders(ctx, o, progress)
	row.Locks = locksOf(holders, since)
	row.LocksIncomplete = err != nil
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// lockLine is a line of the table of locks.
type lockLine struct {
	Lock
	backend, group string
}

func (l lockLine) Cells() []string {
	return []string{shorten(l.Name), shorten(l.ownerName()), l.Token.String() + l.Note(), console.FormatTime(l.Since), shorten(l.group)}
}

func (l lockLine) ownerName() string { return ownership.ParseOwner(l.Owner).Name }

// series is the part of the name before its first digit, which the locks for records such as order-17 have in common.
func (l lockLine) series() string {
	if i := strings.IndexAny(l.Name, "0123456789"); i >= 0 {
		return l.Name[:i]
	}
	return l.Name
}

// shorten escapes a text, and replaces its middle if it is too long for a cell.
func shorten(text string) string {
	const gap = "..."
	const kept = (maxCellWidth - len(gap)) / 2
	runes := []rune(console.Escape(text))
	if len(runes) <= maxCellWidth {
		return string(runes)
	}
	return string(runes[:kept]) + gap + string(runes[len(runes)-kept:])
}

// lockLines returns the smallest series first, and then the shortest names, so that many locks for records do not hide a leader.
func (r *Report) lockLines() (lines []lockLine) {
	sizes := map[string]int{}
	for _, row := range r.sorted() {
		for _, lock := range row.Locks {
			line := lockLine{Lock: lock, backend: row.Backend, group: row.Group}
			sizes[line.series()]++
			lines = append(lines, line)
		}
	}
	slices.SortStableFunc(lines, func(a, b lockLine) int {
		return cmp.Or(cmp.Compare(sizes[a.series()], sizes[b.series()]), cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name))
	})
	return lines
}

// printLocks prints the first locks, and a command for each backend that has others.
func (r *Report) printLocks(c *console.Console) error {
	lines := r.lockLines()
	shown := lines[:min(len(lines), maxLocks)]
	var notes []string
	if len(shown) > 0 {
		header := []string{"HELD", "OWNER", "TOKEN", "SINCE"}
		if slices.ContainsFunc(shown, func(l lockLine) bool { return l.group != "" }) {
			header = append(header, "GROUP")
		}
		if err := console.PrintRows(c.Table(header...), shown...); err != nil {
			return err
		}
		notes = append(notes, "Holding a lock does not show that its work succeeds.")
	}
	notes = append(notes, r.omissions(lines[len(shown):])...)
	if len(notes) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(c.Stdout, "%s\n\n", strings.Join(notes, "\n"))
	return err
}

// omissions says for each backend which locks the table lacks.
func (r *Report) omissions(omitted []lockLine) (notes []string) {
	counts := map[string]int{}
	for _, line := range omitted {
		counts[line.backend]++
	}
	for _, rows := range groupBy(r.sorted(), func(row Row) string { return row.Backend }) {
		s := scope{Report: r, backend: rows[0].Backend}
		count := counts[s.backend]
		incomplete := slices.ContainsFunc(rows, func(row Row) bool { return row.LocksIncomplete })
		var note string
		switch {
		case incomplete && count > 0:
			note = fmt.Sprintf("Locks not shown: at least %d. The search has not finished.", count)
		case incomplete:
			note = "Locks may be missing, because the search has not finished."
		case count > 0:
			note = fmt.Sprintf("Locks not shown: %d.", count)
		default:
			continue
		}
		notes = append(notes, console.Escape(note+" List all with: "+s.command("list")))
	}
	return notes
}
