package faults

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The requests of package schedule. Request.Resources has the job's name, and Request.Seq the revision that is saved.
const (
	OpLoadJob Op = "load job"
	OpSaveJob Op = "save job"
)

// JobStore implements [jobstore.Provider].
func (i internals) JobStore() jobstore.Store {
	inner := jobstore.Of(i.s.inner)
	if inner == nil {
		return nil
	}
	return jobs{client: i.s, inner: inner}
}

type jobs struct {
	client *Store
	inner  jobstore.Store
}

func (j jobs) LoadJob(ctx context.Context, name string) (jobstore.Entry, error) {
	return read(ctx, j.client, Request{Op: OpLoadJob, Resources: []string{name}}, func(ctx context.Context) (jobstore.Entry, error) {
		return j.inner.LoadJob(ctx, name)
	})
}

func (j jobs) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	req := Request{Op: OpSaveJob, Resources: []string{name}, Seq: next.Revision}
	res := change(ctx, j.client, req, func(ctx context.Context) lease.Result[jobstore.Entry] {
		stored, err := j.inner.SaveJob(ctx, name, next)
		switch {
		case err != nil:
			return lease.Unknown[jobstore.Entry](err)
		case stored != next:
			return lease.Refused(stored)
		}
		return lease.Result[jobstore.Entry]{Outcome: ownership.Applied, Current: stored}
	})
	return res.Current, res.Err
}

func (j jobs) ServerTime(ctx context.Context, name string) (time.Time, error) {
	return j.inner.ServerTime(ctx, name)
}
