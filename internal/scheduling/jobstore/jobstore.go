// Package jobstore is the contract between scheduled jobs and the adapters. It is internal so that it can change.
package jobstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
)

// Entry is a job's stored record. Revision is 0 if there is none, and each write adds 1.
type Entry struct {
	Revision int64
	Value    string
}

// Store keeps one Entry for each job.
type Store interface {
	// LoadJob can return a stale entry.
	LoadJob(ctx context.Context, name string) (Entry, error)
	// SaveJob stores next unless another write has replaced revision next.Revision-1, and returns the stored entry.
	// After an error the outcome is unknown, and the call can be repeated.
	SaveJob(ctx context.Context, name string, next Entry) (Entry, error)
	// ServerTime reads the clock of a server. It returns the zero Time if the backend cannot.
	ServerTime(ctx context.Context, name string) (time.Time, error)
}

// ErrNoTable is matched by the error of a Store whose table has not been created.
var ErrNoTable = errors.New("jobs cannot be stored")

// Provider is the internals of a store that may or may not keep jobs, such as a wrapper of another store.
type Provider interface {
	// JobStore returns nil if it keeps none.
	JobStore() Store
}

// Of returns the jobs of a lease.Store, or nil if it keeps none.
func Of(store any) Store {
	if s, ok := store.(Store); ok {
		return s
	}
	if p, ok := access.As[Provider](store); ok {
		return p.JobStore()
	}
	return nil
}

// Backend is what jobs need from an Ownership, besides its locks. That of an Observer has only Store, Timing, Closing and Hints.
type Backend struct {
	Store  Store
	Owner  ownership.Owner
	Timing ownership.Timing
	Hooks  ownership.Hooks
	// Closing ends when the Ownership's Close begins.
	Closing context.Context
	// Starts is a semaphore from NewStarts, which all jobs of the Ownership share.
	Starts chan struct{}
	// Hints carries the announcements of operators' calls. It is nil if the backend has no hints.
	Hints hint.Store
	// Changes reads those announcements for all jobs of the Ownership.
	Changes *Changes
	// NotAssigned, if set, is TryAcquire's error for a resource that only another process can acquire.
	NotAssigned error
}

// NewStarts returns the semaphore that limits how many jobs are being started at once. Without it, the requests of
// many jobs with the same tick would time out together and delay the session's renewals.
func NewStarts() chan struct{} { return make(chan struct{}, 16) }

// Source is the internals of an Ownership that can run jobs, or of an Observer that can change their records.
type Source interface {
	// JobBackend returns a Backend without a Store if it cannot.
	JobBackend() Backend
}

// BackendOf returns the Backend of an Ownership or Observer. It has no Store if that cannot keep jobs.
func BackendOf(own any) Backend {
	if source, ok := access.As[Source](own); ok {
		return source.JobBackend()
	}
	return Backend{}
}

// Lister is the internals of an Observer that can read the jobs.
type Lister interface {
	// JobEntries returns the entries by name.
	JobEntries(ctx context.Context) (map[string]Entry, error)
}

// EntriesOf returns the entries that an Observer shows, by name.
func EntriesOf(ctx context.Context, o ownership.Observer) (map[string]Entry, error) {
	lister, ok := access.As[Lister](o)
	if !ok {
		return nil, fmt.Errorf("a %T cannot list jobs", o)
	}
	return lister.JobEntries(ctx)
}
