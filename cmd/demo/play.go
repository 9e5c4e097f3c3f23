package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// session is the demo as a whole: a round, or several if somebody plays on the page.
type session struct {
	options
	servers *servers
	lobby   *lobby                // nil: workers are this process's own
	board   atomic.Pointer[board] // of the round that is played, or was last
	asked   chan order
}

// order is a request of the page.
type order struct {
	request
	answer chan error // has room for one
}

// play runs the demo, and reports whether it came out as it must: clean with the
// fence, with damage without.
func play(ctx context.Context, o options, out io.Writer) (ok bool, err error) {
	v := newView(out, o)
	v.connecting()
	s := &session{options: o, asked: make(chan order)}
	if s.servers, err = openServers(ctx, o); err != nil {
		return false, err
	}
	defer s.servers.close()
	if o.workers != "" {
		if s.lobby, err = newLobby(o.workers); err != nil {
			return false, err
		}
		defer s.lobby.close()
	}
	ok = true
	var web *page
	var past []audit
	for fenced := !o.unfenced; ; {
		r, err := newRound(ctx, s.servers, o, past, fenced)
		if err != nil && len(past) > 0 && ctx.Err() == nil { // a server may be frozen, and come back
			v.text("The next round cannot start yet: "+err.Error(), "")
			_ = sleep(ctx, 5*time.Second)
			continue
		}
		if err != nil {
			return false, err
		}
		s.board.Store(r.board)
		if web == nil && o.page != "" {
			if web, err = newPage(o.page, s.board.Load, s.order); err != nil {
				r.end(ctx)
				return false, err
			}
			defer web.close()
		}
		next, result, err := s.round(ctx, r, v, web)
		if err != nil {
			return false, err
		}
		ok = ok && result.clean() == fenced
		past = append(past, result)
		if next == nil {
			return ok, nil
		}
		fenced = *next
	}
}

// round plays one, and returns how the next is to be: nil, if there is none.
func (s *session) round(ctx context.Context, r *round, v *view, web *page) (next *bool, result audit, err error) {
	defer r.end(ctx)
	v.begin(r.board, web)
	if s.lobby != nil {
		next, result, err = s.host(ctx, r)
	} else {
		result, err = r.play(ctx, func(ctx context.Context) (err error) {
			next, err = s.direct(ctx, r)
			return err
		})
	}
	v.end(result, err)
	if err == nil && s.report != "" {
		err = writeReport(s.report, r.board)
	}
	if err != nil || next != nil || !s.stay {
		return next, result, err
	}
	pause := time.After(roundPause)
	for { // the page can start the next round early
		o, err := s.next(ctx, pause)
		if err != nil {
			return nil, result, err
		}
		fenced := r.board.fenced()
		switch o.Do {
		case "fence":
			fenced = !fenced
		case "":
			return &fenced, result, nil
		case "again":
		default:
			o.answer <- errors.New("the round is over")
			continue
		}
		o.answer <- nil
		return &fenced, result, nil
	}
}

// direct follows the plan until somebody asks for something on the page. From then on
// the page directs, until it asks for the audit, or for nothing in a while.
func (s *session) direct(ctx context.Context, r *round) (next *bool, err error) {
	plan, leave := context.WithCancel(ctx)
	defer leave()
	done := make(chan error, 1)
	go func() { done <- r.follow(plan, planOf(r.seed)) }()
	var o order
	select {
	case err := <-done:
		return nil, err
	case o = <-s.asked:
		leave()
		<-done // whom it has frozen stays so
		r.note("the automatic faults have stopped; the buttons on the page now control this round")
	}
	for {
		switch o.Do {
		case "audit":
			o.answer <- nil
			return nil, nil
		case "fence":
			o.answer <- nil
			fenced := !r.board.fenced()
			return &fenced, nil
		}
		o.answer <- r.obey(ctx, o.request)
		idle := time.NewTimer(idleTimeout)
		o, err = s.next(ctx, idle.C)
		idle.Stop()
		if err != nil || o.Do == "" {
			return nil, err
		}
	}
}

// roundPause is how long --stay shows a result before it starts the next round.
const roundPause = 8 * time.Second

// idleTimeout ends a round that somebody directed, and left.
const idleTimeout = 2 * time.Minute

// next waits for the next order; it is none if idle comes first.
func (s *session) next(ctx context.Context, idle <-chan time.Time) (order, error) {
	select {
	case o := <-s.asked:
		return o, nil
	case <-idle:
		return order{}, nil
	case <-ctx.Done():
		return order{}, context.Cause(ctx)
	}
}

// order passes on what the page asks for.
func (s *session) order(ctx context.Context, what request) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout/2, errors.New("the demo is busy; try again"))
	defer cancel()
	o := order{what, make(chan error, 1)}
	select {
	case s.asked <- o:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-o.answer:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// obey does to the workers what the page asks for.
func (r *round) obey(ctx context.Context, what request) error {
	switch what.Do {
	case "freeze":
		return r.freeze(ctx, what.Worker)
	case "cut":
		return r.cut(ctx, what.Worker)
	case "kill":
		return r.kill(ctx, what.Worker)
	case "thaw":
		return r.recover(what.Worker)
	case "add":
		return r.hire(ctx)
	}
	return fmt.Errorf("unknown action %q", what.Do)
}
