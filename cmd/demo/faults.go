package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"
)

// condition of a worker; "" if there is none of that name.
func (r *round) condition(name string) (c condition) {
	r.board.look(func(s *state) {
		if w := s.worker(name); w != nil {
			c = w.Condition
		}
	})
	return c
}

// catch holds up the network of a worker in the middle of a write to the ledger:
// before it arrives, or after that and before its answer. It returns the payment; ""
// if the worker owns nothing, and so writes nothing.
func (r *round) catch(ctx context.Context, name string, arrived bool) (c *child, id string, err error) {
	if r.condition(name) != running {
		return nil, "", fmt.Errorf("%q is not a running worker", name)
	}
	c, idle := r.crew[name], false
	r.board.look(func(s *state) { idle = len(s.owned(name)) == 0 })
	if idle {
		return c, "", nil
	}
	sent := c.holdAt(ofPayment, !arrived, arrived)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout/2)
	defer cancel()
	select {
	case id = <-sent:
		if arrived {
			err = r.inLedger(ctx, id)
		}
	case <-c.done:
		err = fmt.Errorf("worker %s has exited: %w", name, c.err)
	case <-ctx.Done():
		err = fmt.Errorf("worker %s sent no write: %w", name, context.Cause(ctx))
	}
	if err != nil {
		c.hold(false, false)
	}
	return c, id, err
}

// inLedger waits until a payment is there.
func (r *round) inLedger(ctx context.Context, id string) error {
	for {
		found, err := readLedger(ctx, r.db, r.access, gocql.Quorum)
		if err != nil || found.has(id) {
			return err
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("waiting until payment %s arrives: %w", id, err)
		}
	}
}

// freeze stops a worker's process.
func (r *round) freeze(ctx context.Context, name string) error {
	c, id, err := r.catch(ctx, name, false)
	if err != nil {
		return err
	}
	if err := c.freeze(); err != nil {
		return err
	}
	c.hold(true, true)
	r.struck(name, frozen, "is FROZEN ("+byWhat+")", id)
	return nil
}

// cut holds up all that a worker sends and is sent.
func (r *round) cut(ctx context.Context, name string) error {
	c, id, err := r.catch(ctx, name, false)
	if err != nil {
		return err
	}
	c.hold(true, true)
	r.struck(name, cutOff, "is DISCONNECTED from the network", id)
	return nil
}

// kill ends a worker's process; if it runs, when its last write has arrived and it does
// not know.
func (r *round) kill(ctx context.Context, name string) (err error) {
	c, id := r.crew[name], ""
	if was := r.condition(name); was != frozen && was != cutOff {
		if c, id, err = r.catch(ctx, name, true); err != nil {
			return err
		}
	}
	r.struck(name, dead, "is KILLED", "")
	if id != "" {
		r.note(name + "'s last write was applied, but the worker died before it read the response")
	}
	c.kill()
	return nil
}

// recover thaws a worker, or gives it its network back; what was under way arrives.
func (r *round) recover(name string) error {
	c, was := r.crew[name], r.condition(name)
	if was != frozen && was != cutOff {
		return nil
	}
	text := "is RECONNECTED"
	if was == frozen {
		text = "is RESUMED"
	}
	r.struck(name, running, text, "")
	c.hold(false, false)
	if was == frozen {
		return c.thaw()
	}
	return nil
}

// struck notes what was done to a worker.
func (r *round) struck(name string, to condition, text, id string) {
	if p, ok := r.books.partitionOf(id); ok {
		text += fmt.Sprintf(" during a write to partition %d", p)
	}
	r.board.update(func(s *state, now int64) {
		s.worker(name).Condition = to
		for i := range s.Faults {
			if f := &s.Faults[i]; f.Worker == name && f.To == 0 {
				f.To = now
			}
		}
		if to != running {
			s.Faults = append(s.Faults, trouble{Worker: name, What: to, From: now})
		}
		s.say(now, entry{Kind: kindFault, Who: name, Text: strings.TrimSpace(name + " " + text)})
	})
}

// gone notes that a worker's process has ended.
func (s *state) gone(now int64, name string) {
	w := s.worker(name)
	if w.Condition != dead {
		w.Condition = left
	}
	for i := range s.Spans {
		if x := &s.Spans[i]; x.Worker == name && x.Believed < 0 {
			x.Believed = now
		}
	}
}
