package jobstore

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// An operator's call or a changed schedule is announced with a hint, whose key is the job's name and whose value is the hint's
// version. All jobs share one scope, so one read serves all jobs of a process. A lost hint delays the change until the next tick.
const (
	changeScope = "job-changes-v1"
	changeTTL   = 10 * time.Minute

	// ChangePoll is how often a process with jobs reads the announcements.
	ChangePoll = 2 * time.Second
)

// Announce tells the replicas of a job to read its record.
func (b Backend) Announce(ctx context.Context, name string) error {
	if b.Hints == nil {
		return nil
	}
	ctx, cancel := ctxutil.WithRequestTimeout(ctx, 2*ctxutil.MaxGrowth*b.Timing.RequestTimeout)
	defer cancel()
	values, _ := b.Hints.Hints(ctx, changeScope)          // Without them the clock alone gives the version.
	previous, _ := strconv.ParseInt(values[name], 10, 64) // Its writer's clock can be ahead.
	version := max(time.Now().UnixMicro(), previous+1)
	err := b.Hints.PutHint(ctx, hint.Hint{Scope: changeScope, Key: name, Value: strconv.FormatInt(version, 10), Version: version, TTL: changeTTL})
	if err != nil {
		return fmt.Errorf("notifying the replicas: %w", err)
	}
	return nil
}

// Changes polls the announcements while it has subscribers. The zero value is ready to use.
type Changes struct {
	mu          sync.Mutex
	subscribers map[chan struct{}]string // The values are the names of jobs.
	stop        func()                   // Ends the poll, and waits for it.
}

// Subscribe returns a channel that receives after each later announcement for a job. It can also receive without one.
func (b Backend) Subscribe(name string) (_ <-chan struct{}, unsubscribe func()) {
	if b.Hints == nil {
		return nil, func() {}
	}
	c := b.Changes
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.subscribers) == 0 {
		c.subscribers = map[chan struct{}]string{}
		ctx, cancel := context.WithCancel(b.Closing)
		var polling sync.WaitGroup
		polling.Go(func() { c.poll(ctx, b) })
		c.stop = func() {
			cancel()
			polling.Wait()
		}
	}
	changed := make(chan struct{}, 1)
	c.subscribers[changed] = name
	return changed, func() { c.unsubscribe(changed) }
}

func (c *Changes) unsubscribe(changed chan struct{}) {
	c.mu.Lock()
	delete(c.subscribers, changed)
	last := len(c.subscribers) == 0
	stop := c.stop
	c.mu.Unlock()
	if last {
		stop()
	}
}

// poll reports no errors. Jobs work without hints, and a role may lack the permission to read them.
func (c *Changes) poll(ctx context.Context, b Backend) {
	var known map[string]string
	timeout := ctxutil.NewTimeout(b.Timing.RequestTimeout)
	for retry.Sleep(ctx, ChangePoll) == nil {
		request, cancel := timeout.Request(ctx)
		values, err := b.Hints.Hints(request, changeScope)
		cancel()
		if err == nil {
			c.wake(known, values)
			known = values
		}
	}
}

// wake notifies the subscribers whose job has a new value.
func (c *Changes) wake(before, now map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for changed, name := range c.subscribers {
		if now[name] == "" || now[name] == before[name] {
			continue
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}
