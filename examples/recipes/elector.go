package recipes

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/tenure-go/tenure/ownership"
)

// maxSkew must exceed the difference between the times at which two schedulers start the same tick.
const maxSkew = time.Second

var errNotLeader = errors.New("this replica is not the leader")

// Elector lets one replica's scheduler run the jobs. Pass a new one to [gocron.WithDistributedElector], and call Run.
type Elector struct {
	tenure atomic.Pointer[ownership.Tenure]
}

// Run starts the scheduler, and competes for the resource until ctx ends or own is closed. It then shuts the scheduler down.
// When ctx ends, the replica remains the leader until its jobs have returned or the scheduler's stop timeout has passed.
func (e *Elector) Run(ctx context.Context, own ownership.Ownership, resource string, scheduler gocron.Scheduler) error {
	campaign, resign := context.WithCancel(context.WithoutCancel(ctx))
	defer resign()
	ended := make(chan error, 1)
	go func() { ended <- ownership.Run(campaign, own, resource, e.lead) }()
	scheduler.Start()
	select {
	case err := <-ended:
		return errors.Join(err, scheduler.Shutdown())
	case <-ctx.Done():
	}
	err := scheduler.Shutdown()
	resign()
	<-ended
	return errors.Join(context.Cause(ctx), err)
}

func (e *Elector) lead(ctx context.Context, t *ownership.Tenure) error {
	// This scheduler may be behind the previous leader's, and would then repeat that leader's last tick.
	select {
	case <-time.After(maxSkew):
	case <-ctx.Done():
		return nil
	}
	e.tenure.Store(t)
	defer e.tenure.Store(nil)
	<-ctx.Done()
	return nil
}

// Tenure returns the leader's tenure, or an error on other replicas. gocron does not stop a job when the tenure is lost, so
// a long job should use the tenure's context, and fence its writes with the token.
func (e *Elector) Tenure() (*ownership.Tenure, error) {
	t := e.tenure.Load()
	if t == nil {
		return nil, errNotLeader
	}
	if err := t.Ensure(0); err != nil { // It reads the clock, so a process that was frozen fails at once.
		return nil, err
	}
	return t, nil
}

// IsLeader implements [gocron.Elector]. It sends no request.
func (e *Elector) IsLeader(context.Context) error {
	_, err := e.Tenure()
	return err
}
