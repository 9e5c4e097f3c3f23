package cassandra

import (
	"context"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// This file has what packages sink and schedule and the command reach through package access.
type (
	journalAccess       = access.To[journalInternals]
	observerAccess      = access.Dynamic[observerInternals]
	fenceAccess         = access.To[fenceInternals]
	writerAccess        = access.To[writerInternals]
	journalWriterAccess = access.To[journalWriterInternals]
)

type observerInternals struct{ o *Observer }

// StoredConfig needs no open Observer.
func (observerInternals) StoredConfig(ctx context.Context, session *gocql.Session, cfg Config) (Config, error) {
	return storedConfig(ctx, session, cfg)
}

// JobEntries implements [jobstore.Lister].
func (i observerInternals) JobEntries(ctx context.Context) (map[string]jobstore.Entry, error) {
	return i.o.store.ScanJobs(ctx, i.o.timeout)
}

// HeldSince returns when a holder got its resource, or zero if it no longer has it.
func (i observerInternals) HeldSince(ctx context.Context, h ownership.Holder) (since time.Time, _ error) {
	err := cqlclient.Retry(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, i.o.timeout)
		defer cancel()
		since, err = i.o.store.HeldSince(ctx, h)
		return err
	})
	return since, err
}

// JobBackend implements [jobstore.Source].
func (i observerInternals) JobBackend() jobstore.Backend {
	o := i.o
	if o == nil {
		return jobstore.Backend{}
	}
	timing := jobstore.BackendOf(o.reader).Timing
	return jobstore.Backend{Store: retriedJobs{o.store, o.client, o.timeout}, Timing: timing, Closing: o.closing, Hints: o.store}
}

type fenceInternals struct{ f *Fence }

func (i fenceInternals) PartitionKey(key ...any) ([]byte, error) { return i.f.partitionKey(key...) }

// Check needs no open Fence.
func (fenceInternals) Check(ctx context.Context, session *gocql.Session, cfg FenceConfig) (Report, error) {
	return checkFence(ctx, session, cfg)
}

type journalInternals struct{}

// New is [NewJournal] for a sink, whose scans for unfinished writes must end before the session is closed.
func (journalInternals) New(ctx context.Context, session *gocql.Session, cfg JournalConfig, scans *background.Group) (*Journal, error) {
	return newJournal(ctx, session, cfg, nil, scans)
}

type writerInternals struct {
	w *Writer
	// IsFirstOwner means that the takeover has installed the partition's first token.
	IsFirstOwner bool
}

func (i writerInternals) Merge(ctx context.Context, writes ...[]Statement) (stmts []Statement, n int, err error) {
	return i.w.merge(ctx, writes...)
}

type journalWriterInternals struct{ w *JournalWriter }

// IsFirstOwner reports whether the takeover has installed the journal's first token.
func (i journalWriterInternals) IsFirstOwner() bool { return access.Of(i.w.log).IsFirstOwner }

func (i journalWriterInternals) Merge(ctx context.Context, writes ...[]Statement) (stmts []Statement, n int, err error) {
	return i.w.merge(ctx, writes...)
}
