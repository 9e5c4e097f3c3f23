package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// checkReceivers returns an error unless the members other than owner could take count more shards.
func (s shardSet) checkReceivers(owner ownership.Owner, count int) error {
	working := map[ownership.Owner]bool{}
	for _, status := range s.Statuses() {
		if status.State == shard.Running {
			working[status.Owner] = true
		}
	}
	var others, able, room int
	unowned := s.Size()
	for _, m := range s.Members() {
		unowned -= m.Shards
		if m.Owner == owner {
			continue
		}
		others++
		onlyFails := m.Error != "" && !working[m.Owner]
		if !m.Draining && !m.Probation && !onlyFails {
			able++
			room += max(0, cmp.Or(m.MaxShards, s.Size())-m.Shards)
		}
	}
	switch {
	case others == 0:
		return fmt.Errorf("%s has no other member; start one first", s.Name())
	case able == 0:
		return fmt.Errorf("the other members of %s are draining, on probation or failing; start or repair one first", s.Name())
	case room < count+unowned: // The unowned shards need room too.
		return fmt.Errorf("the other members of %s have room for %d of %d shards; start another one, or raise MaxShards", s.Name(), room, count+unowned)
	}
	return nil
}

// request is an operator's request to a member, which the member reads from the backend.
type request struct {
	send func(context.Context) error
	// pending says what has not happened yet, or returns "". It reads the router's cache.
	pending func() string
}

const (
	resultPoll = 50 * time.Millisecond
	// reportDelay is how long a new owner's first report needs to reach a router. Until then its shards appear to run.
	reportDelay = time.Second
)

// carryOut sends a request and waits for its result. It also waits after an unknown outcome, because the result may settle it.
func (a *app) carryOut(ctx context.Context, r request) error {
	sendErr := r.send(ctx)
	if sendErr != nil && !errors.Is(sendErr, ownership.ErrUnknown) {
		return sendErr
	}
	if sendErr != nil {
		a.Notice("the request may have been stored, so waiting for its result: %v", sendErr)
	}
	for pending := r.pending(); pending != ""; pending = r.pending() {
		if ctx.Err() != nil {
			return unfinished(context.Cause(ctx), sendErr, pending)
		}
		_ = retry.Sleep(ctx, resultPoll)
	}
	_ = retry.Sleep(ctx, reportDelay)
	return nil
}

func unfinished(cause, sendErr error, pending string) error {
	if sendErr != nil {
		return fmt.Errorf("%w: it is unknown whether the request is stored, and %s; it is safe to repeat the command", cause, pending)
	}
	return fmt.Errorf("%w: the request is stored and can still take effect, but %s; watch 'tenure status shards', and stop the member's process if it hangs", cause, pending)
}
