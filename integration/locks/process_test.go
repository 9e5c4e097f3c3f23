//go:build linux

package locks_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// process is a Kafka Ownership in the test's process, behind a proxy of its own.
type process struct {
	*kafka.Ownership
	t      *testing.T
	name   string
	proxy  *faultproxy.Network
	events events
	turns  atomic.Int64 // taken by contend

	mu   sync.Mutex
	held []*ownership.Tenure
}

// stop ends the process's work and closes it. It shows the events if the test has failed.
func (p *process) stop() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, held := range p.held {
		_ = held.Release(ended)
	}
	shutDown(p)
	if p.t.Failed() {
		for _, line := range p.events.lines() {
			p.t.Log(p.name, line)
		}
	}
}

// pending is an Acquire that runs in the background.
type pending struct {
	p      *process
	cancel context.CancelFunc
	done   chan struct{} // closed when the fields below are set
	tenure *ownership.Tenure
	err    error
}

func (p *process) ask(name string) *pending {
	ctx, cancel := context.WithCancel(p.t.Context())
	a := &pending{p: p, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.tenure, a.err = p.Acquire(ctx, name)
		if a.err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.held = append(p.held, a.tenure)
		}
	}()
	return a
}

// enqueue starts an Acquire of a held name, and returns when its request is in the claims log.
func (p *process) enqueue(name string) *pending {
	p.t.Helper()
	a := p.ask(name)
	testutil.Await(p.t, patience, func() error {
		waiters, err := p.waiters(name)
		if !slices.Contains(waiters, p.name) {
			return fmt.Errorf("%s is not among the waiters %v: %v", p.name, waiters, err)
		}
		return nil
	})
	return a
}

// waiters returns the names of the waiters, next in turn first.
func (p *process) waiters(name string) (owners []string, err error) {
	waiters, err := p.Waiters(bounded(p.t), name)
	for _, w := range waiters {
		owners = append(owners, w.Owner.Name)
	}
	return owners, err
}

func (a *pending) granted() *ownership.Tenure {
	a.p.t.Helper()
	select {
	case <-a.done:
	case <-time.After(patience):
		a.p.t.Fatalf("%s still waits after %v", a.p.name, patience)
	}
	testutil.Must(a.p.t, a.err)
	return a.tenure
}

// wantWaiting checks that the Acquire does not return for some time.
func (a *pending) wantWaiting(d time.Duration) {
	a.p.t.Helper()
	select {
	case <-a.done:
		a.p.t.Fatalf("%s: Acquire returned out of turn, with the error %v", a.p.name, a.err)
	case <-time.After(d):
	}
}

func (p *process) acquire(name string) *ownership.Tenure {
	p.t.Helper()
	return p.ask(name).granted()
}

func (p *process) release(held *ownership.Tenure) {
	p.t.Helper()
	testutil.Must(p.t, held.Release(bounded(p.t)))
}

// lockInTurn lets each process acquire and release the name.
func lockInTurn(name string, processes ...*process) {
	for _, p := range processes {
		p.t.Helper()
		p.release(p.acquire(name))
	}
}

// wantHolder checks that the process reports a tenure as its name's holder.
func (p *process) wantHolder(held *ownership.Tenure) {
	p.t.Helper()
	h, err := p.Holder(bounded(p.t), held.Resource())
	if err != nil || h.Owner != held.Owner() || h.Token != held.Token() {
		p.t.Fatalf("%s reports the holder %v (%v), want %v with token %d", p.name, h, err, held.Owner(), held.Token())
	}
}

// releaseOnLoss releases a tenure when it ends, as ownership.Run would.
func releaseOnLoss(t *testing.T, held *ownership.Tenure) {
	go func() {
		select {
		case <-held.Done():
			_ = held.Release(t.Context())
		case <-t.Context().Done():
		}
	}()
}

// contend lets each process lock the name again and again until the test ends.
func contend(name string, processes ...*process) {
	for _, p := range processes {
		var running sync.WaitGroup
		p.t.Cleanup(running.Wait)
		running.Go(func() {
			ctx := p.t.Context()
			for ctx.Err() == nil {
				held, err := p.Acquire(ctx, name)
				if err != nil {
					return // awaitTurns notices
				}
				p.turns.Add(1)
				time.Sleep(50 * time.Millisecond)
				_ = held.Release(ctx) // fails during a fault
			}
		})
	}
}

// awaitTurns waits until each of the contending processes has had two more turns.
func awaitTurns(processes ...*process) {
	for _, p := range processes {
		p.t.Helper()
		want := p.turns.Load() + 2
		testutil.Await(p.t, patience, func() error {
			if p.turns.Load() < want {
				return fmt.Errorf("%s gets no turn", p.name)
			}
			return nil
		})
	}
}
