package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// JobBackend implements [jobstore.Source].
func (i ownershipInternals) JobBackend() jobstore.Backend {
	o := i.o
	if !o.isOpen() {
		return jobstore.Backend{}
	}
	return jobstore.Backend{
		Store:       logJobs{o},
		Owner:       o.Owner(),
		Timing:      o.cfg.Timing,
		Hooks:       o.jobHooks(),
		Closing:     o.base.Closing(),
		Starts:      o.jobStarts,
		Hints:       claimlog.CurrentHints(o.member.Log),
		Changes:     &o.jobChanges,
		NotAssigned: ErrNotAssigned,
	}
}

// JobBackend implements [jobstore.Source].
func (i observerInternals) JobBackend() jobstore.Backend {
	o := i.o
	if o == nil {
		return jobstore.Backend{}
	}
	log := func() (*claimlog.Log, error) { return o.view.Load().log, nil }
	return jobstore.Backend{Store: observedJobs{o}, Timing: o.cfg.Timing, Closing: o.closing, Hints: claimlog.CurrentHints(log)}
}

// JobEntries implements [jobstore.Lister].
func (i observerInternals) JobEntries(ctx context.Context) (map[string]jobstore.Entry, error) {
	v, err := i.o.current(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing jobs: %w", err)
	}
	return v.log.Jobs(), nil
}

// logJobs is the jobs of the current claims log.
type logJobs struct{ o *Ownership }

// LoadJob sends no request. The holder of a job's lock has read its own claim, and so its predecessor's writes.
func (s logJobs) LoadJob(_ context.Context, name string) (jobstore.Entry, error) {
	if _, err := s.o.cfg.mapping().SlotOf(name); err != nil {
		return jobstore.Entry{}, err
	}
	log, err := s.o.member.Log()
	if err != nil {
		return jobstore.Entry{}, err
	}
	return log.Job(name)
}

func (s logJobs) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	log, err := s.o.member.Log()
	if err != nil {
		return jobstore.Entry{}, err
	}
	return log.SaveJob(ctx, name, next)
}

// ServerTime returns zero, because Kafka has no request that reads a broker's clock.
func (logJobs) ServerTime(context.Context, string) (time.Time, error) { return time.Time{}, nil }

// observedJobs is the jobs of an Observer's claims log.
type observedJobs struct{ o *Observer }

// LoadJob first reads the log to its end, because an Observer holds no lock that would order the writes.
func (s observedJobs) LoadJob(ctx context.Context, name string) (jobstore.Entry, error) {
	log := s.o.view.Load().log
	if err := log.Sync(ctx); err != nil {
		return jobstore.Entry{}, err
	}
	return log.Job(name)
}

func (s observedJobs) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	return s.o.view.Load().log.SaveJob(ctx, name, next)
}

func (observedJobs) ServerTime(context.Context, string) (time.Time, error) { return time.Time{}, nil }

// jobHooks returns the hooks of the mode, whose errors name a refused login or certificate, and those that only jobs call.
func (o *Ownership) jobHooks() ownership.Hooks {
	hooks := slices.Clone(o.base.Config().Hooks)
	ownership.Each(o.cfg.Hooks, func(h schedule.HookDue) { hooks = append(hooks, struct{ schedule.HookDue }{h}) })
	return hooks
}
