package cassandra

import (
	"context"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/access"
	"github.com/tenure-go/tenure/internal/background"
	"github.com/tenure-go/tenure/internal/jobstore"
)

// This file has what packages sink and schedule and the command reach through package access.
type (
	configAccess        = access.To[functions]
	journalConfigAccess = access.To[journalOptions]
	observerAccess      = access.To[observerInternals]
	fenceAccess         = access.To[fenceInternals]
	writerAccess        = access.To[writerInternals]
	journalWriterAccess = access.To[journalWriterInternals]
)

// functions need no open object, so any Config gives access to them.
type functions struct{}

func (functions) StoredConfig(ctx context.Context, session *gocql.Session, cfg Config) (Config, error) {
	return storedConfig(ctx, session, cfg)
}

func (functions) CheckFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (Report, error) {
	return checkFence(ctx, session, cfg)
}

type journalOptions struct {
	// Scans runs the scans for unfinished writes. If it is nil, they continue until the session is closed.
	Scans *background.Group
}

type observerInternals struct{ o *Observer }

// JobEntries implements [jobstore.Lister].
func (i observerInternals) JobEntries(ctx context.Context) (map[string]jobstore.Entry, error) {
	return i.o.store.ScanJobs(ctx, i.o.timeout)
}

// JobBackend implements [jobstore.Source].
func (i observerInternals) JobBackend() jobstore.Backend {
	o := i.o
	if o == nil {
		return jobstore.Backend{}
	}
	timing := jobstore.BackendOf(o.reader).Timing
	return jobstore.Backend{Store: retriedJobs{o.store, o.timeout}, Timing: timing, Closing: o.closing, Hints: o.store}
}

type fenceInternals struct{ f *Fence }

func (i fenceInternals) PartitionKey(key ...any) ([]byte, error) { return i.f.partitionKey(key...) }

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
