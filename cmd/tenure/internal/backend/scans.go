package backend

import (
	"cmp"
	"context"
	"slices"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/access"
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
	ListPages(ctx context.Context, prefix string, visit func([]ownership.Holder) error) error
}

// ScanHolders returns all holders. After an error it returns those that it has found.
func ScanHolders(ctx context.Context, o ownership.Observer, progress func()) (holders []ownership.Holder, _ error) {
	if lister, ok := access.As[pageLister](o); ok {
		err := lister.ListPages(ctx, "", func(page []ownership.Holder) error {
			progress()
			holders = append(holders, page...)
			return nil
		})
		return holders, err
	}
	for h, err := range o.List(ctx, "") {
		if err != nil {
			return holders, err
		}
		holders = append(holders, h)
	}
	return holders, nil
}
