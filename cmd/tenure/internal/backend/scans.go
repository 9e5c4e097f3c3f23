package backend

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
)

// Journal is the status of a journal, or the error of its read.
type Journal struct {
	Name string
	cassandra.JournalStatus
	Err error
}

// ScanJournals returns all journals, sorted by name. After an error it returns those that it has found. Only a journal with a
// pending entry costs requests of its own.
func ScanJournals(ctx context.Context, admin *cassandra.JournalAdmin, progress func()) ([]Journal, error) {
	var journals []Journal
	err := access.Of(new(cassandra.Journal)).Scan(ctx, admin, func(name string, status cassandra.JournalStatus) {
		progress()
		journals = append(journals, Journal{Name: name, JournalStatus: status})
	})
	ForEach(journals, func(i int, j Journal) {
		if j.Pending {
			journals[i].JournalStatus, journals[i].Err = admin.Status(ctx, j.Name)
			progress()
		}
	})
	slices.SortFunc(journals, func(a, b Journal) int { return cmp.Compare(a.Name, b.Name) })
	return journals, err
}

// pageLister is implemented by the internals of an observer whose List reads the released names too.
type pageLister interface {
	ListPages(ctx context.Context, prefix string, visit func([]ownership.Holder, map[string]time.Time) error) error
}

// ScanHolders returns all holders, and the starts of their tenures by resource. After an error it returns those that it has found.
func ScanHolders(ctx context.Context, o ownership.Observer, progress func()) (holders []ownership.Holder, since map[string]time.Time, _ error) {
	since = map[string]time.Time{}
	if lister, ok := access.As[pageLister](o); ok {
		err := lister.ListPages(ctx, "", func(page []ownership.Holder, starts map[string]time.Time) error {
			progress()
			holders = append(holders, page...)
			maps.Copy(since, starts)
			return nil
		})
		return holders, since, err
	}
	for h, err := range o.List(ctx, "") {
		if err != nil {
			return holders, since, err
		}
		holders = append(holders, h)
		since[h.Resource], _ = HeldSince(ctx, o, h) // On Kafka it reads memory.
	}
	return holders, since, nil
}
