package runlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// serviceLock is the lock of a run with --group and without --queue. The job's own lock excludes the other such runs, of
// every release. Five rules keep the run apart from a service in --group:
//
//  1. The run refuses a name that the service is known to use, and a claims log that it cannot read.
//  2. In the queue mode it also takes the name there, always after the job's lock. So exclusion does not depend on what
//     the log still shows.
//  3. Otherwise it cannot take the name: a new member would get some of the service's slots, and a switch to the queue
//     mode is permanent. It follows the log instead, and the command is stopped when the service uses the name.
//  4. If the queue mode starts during the command, rule 3 applies until the run has the name there too.
//  5. A run needs ACLs only for the job's own group. It warns if the ACLs hide the claims topic, and then skips these rules. It
//     also warns if they deny a session in the queue mode, and then applies rule 3.
type serviceLock struct {
	jobLock
	request Request
	log     *serviceLog
	queued  bool             // Rule 2 applies.
	hidden  bool             // The ACLs hide the claims topic.
	denied  bool             // The ACLs deny a session in the queue mode.
	queue   *kafka.Ownership // Nil until the run has a session in --group.

	closing    context.Context
	stop       context.CancelFunc
	background sync.WaitGroup
}

// watchEvery is how often rule 3 reads the log.
const watchEvery = 500 * time.Millisecond

func (b kafkaLocks) lockBesideService(ctx context.Context, r Request) (ownership.Ownership, error) {
	l := &serviceLock{request: r, log: b.newServiceLog(r.Resource)}
	err := l.refuseUsedName(ctx)
	if err == nil {
		l.jobLock, err = b.joinJob(ctx, r)
	}
	if err != nil {
		l.log.close()
		return nil, err
	}
	l.closing, l.stop = context.WithCancel(context.Background())
	return l, nil
}

// refuseUsedName applies rule 1. In the queue mode the run could wait instead, but it would have other tokens and another
// record of ticks than the service.
func (l *serviceLock) refuseUsedName(ctx context.Context) error {
	if l.queued || l.hidden { // The queue mode is permanent, and rule 2 covers any later use.
		return nil
	}
	group, resource := l.log.cfg.Group, l.request.Resource
	u, err := l.log.read(ctx)
	switch used := u.Known || u.Scheduled; {
	case errors.Is(err, errHiddenTopic):
		l.hidden = true
		l.log.backend.Env.Notice("this run does not exclude the services of group %s: %v", group, err)
	case err != nil:
		return fmt.Errorf("checking that no service in group %s uses %q: %w", group, resource, err)
	case used && u.Queued:
		return fmt.Errorf("the members of group %s use %q, and a run without --queue has other tokens and ticks; pass --queue, or choose another name", group, resource)
	case used:
		return fmt.Errorf("the members of group %s use %q, and a run cannot exclude members with Slots or Topics; choose another name", group, resource)
	case u.Queued && !l.denied:
		l.queued = true
		l.log.close()
	}
	return nil
}

type acquireFunc func(ownership.Ownership, context.Context, string) (*ownership.Tenure, error)

func (l *serviceLock) Acquire(ctx context.Context, _ string) (*ownership.Tenure, error) {
	return l.acquire(ctx, ownership.Ownership.Acquire)
}

func (l *serviceLock) TryAcquire(ctx context.Context, _ string) (*ownership.Tenure, error) {
	return l.acquire(ctx, ownership.Ownership.TryAcquire)
}

func (l *serviceLock) acquire(ctx context.Context, acquire acquireFunc) (*ownership.Tenure, error) {
	if l.queued { // The session opens while the job's group makes its first assignment.
		if err := l.openQueue(ctx); err != nil && !l.denied {
			return nil, err
		}
	}
	for {
		job, err := acquire(l.jobLock, ctx, l.request.Resource)
		if err != nil {
			return nil, err
		}
		t, err := l.extend(ctx, job, acquire)
		if err == nil {
			return t, nil
		}
		lost := job.Ensure(0) != nil
		_ = releaseAll([]*ownership.Tenure{job}) // Close ends the session if this fails.
		if !lost || ctx.Err() != nil {
			return nil, err
		}
	}
}

// extend returns a tenure that also excludes the group's services: it holds the name in their queue, or else watches their
// log. It fails if the job's own tenure ends first.
func (l *serviceLock) extend(ctx context.Context, job *ownership.Tenure, acquire acquireFunc) (*ownership.Tenure, error) {
	ctx, cancel := ctxutil.CancelWith(ctx, job.Context())
	defer cancel()
	if err := l.refuseUsedName(ctx); err != nil { // The wait for the job's lock may have been long.
		return nil, err
	}
	if l.hidden {
		return job, nil
	}
	parts := []*ownership.Tenure{job}
	if l.queued {
		name, err := l.acquireInQueue(ctx, acquire)
		if err == nil {
			parts = append(parts, name)
		} else if !l.denied {
			return nil, err
		}
	}
	joint := newJointTenure(parts...)
	l.background.Go(func() { joint.follow(l.closing) })
	if !l.queued {
		l.background.Go(func() { l.watch(joint) })
	}
	return joint.driver.Tenure(), nil
}

func (l *serviceLock) acquireInQueue(ctx context.Context, acquire acquireFunc) (*ownership.Tenure, error) {
	if err := l.openQueue(ctx); err != nil {
		return nil, err
	}
	return acquire(l.queue, ctx, l.request.Resource)
}

// openQueue opens a session in --group, unless the run has one. Call it only if the group is in the queue mode.
func (l *serviceLock) openQueue(ctx context.Context) error {
	if l.queue != nil {
		return nil
	}
	var opened atomic.Bool // Startup warnings would repeat with every run.
	cfg := l.log.cfg
	cfg.SessionFile = l.request.SessionFile
	cfg.Owner = fmt.Sprintf("%s%.60s", backend.RunOwnerPrefix, l.request.Owner) // 60 characters fit into ownership.MaxOwner.
	cfg.Hooks = ownership.Hooks{backend.OnTrouble(func(e ownership.TroubleEvent) {
		if opened.Load() {
			ownership.Each(l.request.Hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
		}
	})}
	queue, err := kafka.New(ctx, cfg, l.log.backend.Options...)
	if backend.IsDenied(err) {
		l.denied = true
		l.queued = false
		l.log.backend.Env.Notice("this run can overlap with a service of group %s that starts to use the name: %v", cfg.Group, err)
	}
	if err != nil {
		return fmt.Errorf("opening a session to exclude the services in group %s: %w", cfg.Group, err)
	}
	opened.Store(true)
	l.queue = queue
	return nil
}

// watch applies rules 3 and 4. It returns when the run has the name in the queue, or the tenure has ended.
func (l *serviceLock) watch(joint *jointTenure) {
	ctx, cancel := context.WithCancel(l.closing)
	defer cancel()
	defer l.log.close()
	group := l.log.cfg.Group
	acquiring := l.denied
	var warned bool
	var shown console.Remedies
	var inQueue atomic.Bool
	for retry.Sleep(ctx, watchEvery) == nil && joint.driver.Tenure().Err() == nil {
		last := inQueue.Load() // One read must follow the acquisition, because the service may have held the name just before.
		reading, cancel := context.WithTimeout(ctx, console.DefaultTimeout)
		u, err := l.log.read(reading)
		cancel()
		switch {
		case backend.IsDenied(err):
			joint.driver.Lose(fmt.Errorf("group %s can no longer be checked: %w", group, err))
		case err != nil:
			if ctx.Err() == nil && shown.IsNews(err, !warned) {
				l.log.backend.Env.Notice("group %s was not checked: %v", group, err)
				warned = true
			}
		case u.Known: // With ErrRefused, the command is killed at once.
			joint.driver.Lose(fmt.Errorf("%w: a member of group %s has taken the name", ownership.ErrRefused, group))
		case u.Scheduled && !u.Queued:
			joint.driver.Lose(fmt.Errorf("a member of group %s has scheduled a job of this name", group))
		case last:
			return
		case u.Queued && !acquiring:
			acquiring = true
			l.background.Go(func() {
				name, err := l.acquireInQueue(ctx, ownership.Ownership.Acquire)
				if err == nil {
					joint.add(name)
					inQueue.Store(true)
				} else if ctx.Err() == nil && !backend.IsDenied(err) {
					joint.driver.Lose(err)
				}
			})
		}
	}
}

// Close ends both sessions.
func (l *serviceLock) Close(ctx context.Context) error {
	l.stop()
	l.background.Wait()
	l.log.close()
	return errors.Join(l.queue.Close(ctx), l.jobLock.Close(ctx))
}
