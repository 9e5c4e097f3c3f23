// Package faults injects lost requests, lost or late responses, and outages between a client and any [lease.Store].
// Package memory includes it, and ownershiptest uses it with real servers.
package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// ErrInjected is matched by the error of every fault that was injected.
var ErrInjected = errors.New("injected fault")

// Op is a kind of request: the methods of [lease.Store].
type Op string

// The kinds of requests. An empty Op in a [Fault] stands for all of them.
const (
	OpOpen        Op = "open"
	OpRenew       Op = "renew"
	OpKill        Op = "kill"
	OpRevoke      Op = "revoke"
	OpEnd         Op = "end"
	OpSession     Op = "session"
	OpClaim       Op = "claim"
	OpRelease     Op = "release"
	OpGrants      Op = "grants"
	OpPeek        Op = "peek"
	OpPeekSession Op = "peek session"
)

// Request describes one request to an observer or a filter.
type Request struct {
	Client    string // the name of the client that sent it
	Op        Op
	Session   lease.ID
	Seq       int64
	Bucket    string
	Resources []string // read only
	Attempt   lease.ID
	Token     ownership.Token // of a claim: the one asked for

	// Answered is false in the event before the request is sent, and true in the event with its response. Only
	// the second event sets the fields below. A successful read has the outcome Applied.
	Answered bool
	Outcome  ownership.Outcome
	Err      error
}

// Mode is what happens to a request that a [Fault] hits.
type Mode string

// The modes. A read that one of the first four hits fails with an error.
const (
	// Lose returns Unknown at once, and never applies the request.
	Lose Mode = "lose"
	// LoseAnswer applies the request and returns Unknown.
	LoseAnswer Mode = "lose answer"
	// Late returns Unknown at once. It applies the request after Fault.Delay or, if that is 0, in [Store.Deliver].
	Late Mode = "late"
	// Reject returns NotApplied with an error.
	Reject Mode = "reject"
	// Slow applies the request after Fault.Delay. If the context ends first it returns Unknown, and still applies
	// the request.
	Slow Mode = "slow"
	// SlowAnswer applies the request and returns after Fault.Delay, or returns Unknown if the context ends first.
	SlowAnswer Mode = "slow answer"
	// Hang returns Unknown when the context ends, and never applies the request.
	Hang Mode = "hang"
)

// Fault selects requests of one client and makes them fail. See [Store.Inject].
type Fault struct {
	// Op is the kind of request; empty: any.
	Op Op
	// If, when set, must be true of the request, too. It must not call the store.
	If func(Request) bool
	// Nth is the first matching request that is hit, counted from 1 and from
	// the moment of injection; 0 means 1.
	Nth int
	// Times is how many matching requests in a row are hit; 0 means 1, and a
	// negative number all from then on.
	Times int
	Mode  Mode
	Delay time.Duration

	healed <-chan struct{} // ends a Hang early
}

// Store is one client of another [lease.Store], with its own injected faults.
type Store struct {
	inner lease.Store
	name  string

	mu       sync.Mutex
	cut      chan struct{} // closed by Heal; nil: not cut off
	injected []*Fault
	counts   map[Op]int
	observe  func(Request)
	late     []func()

	storeAccess
}

type storeAccess = access.Dynamic[internals]

// internals gives Tenure's own packages the hints and jobs of the inner store, under the same faults.
type internals struct{ s *Store }

var _ lease.Store = (*Store)(nil)

// Wrap returns a Store that forwards requests to inner. Each [Request] has name in its Client field.
func Wrap(name string, inner lease.Store) *Store {
	s := &Store{name: name, inner: inner}
	access.Of(&s.storeAccess).s = s
	return s
}

// Inject adds a fault. If several faults match a request, all count it and the earliest one applies.
func (s *Store) Inject(f Fault) {
	f.Nth = max(f.Nth, 1)
	if f.Times == 0 {
		f.Times = 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.injected = append(s.injected, &f)
}

// Cut simulates a network partition: every new request is a [Hang] until Heal.
func (s *Store) Cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut == nil {
		s.cut = make(chan struct{})
	}
}

// Heal ends Cut and removes all injected faults. Requests that are already delayed are still delivered.
func (s *Store) Heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut != nil {
		close(s.cut)
		s.cut = nil
	}
	s.injected = nil
}

// Deliver applies the requests that a [Late] without a delay is holding, in order, and returns their number.
func (s *Store) Deliver() int {
	s.mu.Lock()
	late := s.late
	s.late = nil
	s.mu.Unlock()
	for _, apply := range late {
		apply()
	}
	return len(late)
}

// Observe calls f before each request is sent and before its response is returned. In the first call f may block,
// cancel the request's context or inject a fault for it. A nil f removes the observer.
func (s *Store) Observe(f func(Request)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observe = f
}

// Counts returns how many requests of each kind this client has started, except those of [Store.HintCounts].
func (s *Store) Counts() map[Op]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := maps.Clone(s.counts)
	maps.DeleteFunc(counts, func(op Op, _ int) bool { return op.isHint() })
	return counts
}

// begin counts the request, tells the observer and picks what will happen to it.
func (s *Store) begin(req Request) Fault {
	s.mu.Lock()
	if s.counts == nil {
		s.counts = make(map[Op]int)
	}
	s.counts[req.Op]++
	observe := s.observe
	s.mu.Unlock()
	if observe != nil && !req.Op.isHint() {
		observe(req)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut != nil {
		return Fault{Mode: Hang, healed: s.cut}
	}
	var hit Fault
	kept := s.injected[:0]
	for _, x := range s.injected {
		if (x.Op == "" && !req.Op.isHint() || x.Op == req.Op) && (x.If == nil || x.If(req)) {
			if x.Nth--; x.Nth <= 0 {
				if hit.Mode == "" {
					hit = *x
				}
				x.Times--
			}
		}
		if x.Times != 0 {
			kept = append(kept, x)
		}
	}
	clear(s.injected[len(kept):])
	s.injected = kept
	return hit
}

func (s *Store) answered(req Request, o ownership.Outcome, err error) {
	s.mu.Lock()
	observe := s.observe
	s.mu.Unlock()
	if observe != nil && !req.Op.isHint() {
		req.Answered, req.Outcome, req.Err = true, o, err
		observe(req)
	}
}

// lateTime bounds a request that continues after its call has returned.
const lateTime = 30 * time.Second

// change sends one change through whatever fault hits it.
func change[T any](ctx context.Context, s *Store, req Request, send func(context.Context) lease.Result[T]) lease.Result[T] {
	req.Client = s.name
	fault := s.begin(req)
	r := hit(ctx, s, req, fault, send)
	s.answered(req, r.Outcome, r.Err)
	return r
}

func hit[T any](ctx context.Context, s *Store, req Request, fault Fault, send func(context.Context) lease.Result[T]) lease.Result[T] {
	if err := context.Cause(ctx); err != nil {
		return lease.NotSent[T](fmt.Errorf("%s was not sent: %w", req.Op, err))
	}
	unknown := func() lease.Result[T] { return lease.Unknown[T](injected(ctx, req, fault)) }
	late := func() lease.Result[T] {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lateTime)
		defer cancel()
		return send(ctx)
	}
	switch fault.Mode {
	case Lose:
		return unknown()
	case LoseAnswer:
		send(ctx)
		return unknown()
	case Late:
		if fault.Delay > 0 {
			time.AfterFunc(fault.Delay, func() { late() })
		} else {
			s.mu.Lock()
			s.late = append(s.late, func() { late() })
			s.mu.Unlock()
		}
		return unknown()
	case Reject:
		return lease.NotSent[T](injected(ctx, req, fault))
	case Slow:
		answer := make(chan lease.Result[T], 1)
		time.AfterFunc(fault.Delay, func() { answer <- late() })
		select {
		case r := <-answer:
			return r
		case <-ctx.Done():
			return unknown()
		}
	case SlowAnswer:
		r := send(ctx)
		if !pause(ctx, fault.Delay) {
			return unknown()
		}
		return r
	case Hang:
		select {
		case <-ctx.Done():
		case <-fault.healed:
		}
		return unknown()
	}
	return send(ctx)
}

// read is change for a request that changes nothing.
func read[T any](ctx context.Context, s *Store, req Request, send func(context.Context) (T, error)) (T, error) {
	var none T
	r := change(ctx, s, req, func(ctx context.Context) lease.Result[T] {
		v, err := send(ctx)
		if err != nil {
			return lease.NotSent[T](err)
		}
		return lease.Result[T]{Outcome: ownership.Applied, Current: v}
	})
	if r.Outcome != ownership.Applied {
		return none, r.Err
	}
	return r.Current, nil
}

func injected(ctx context.Context, req Request, fault Fault) error {
	if err := context.Cause(ctx); err != nil {
		return fmt.Errorf("%s: %w (%s): %w", req.Op, ErrInjected, fault.Mode, err)
	}
	return fmt.Errorf("%s: %w (%s)", req.Op, ErrInjected, fault.Mode)
}

func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
