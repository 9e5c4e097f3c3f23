package shardhttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership/shard"
)

var errMaxWait = errors.New("the request has waited for MaxWait")

// deliver runs or forwards a client's request until it may have run. An error means that it did not run, and that no
// response has been written.
func (h *handler) deliver(x *exchange) error {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	var unsent error // why the last forward did not run
	for {
		route, err := h.serveOrLocate(x)
		if x.ran {
			return nil
		}
		if err != nil {
			return errors.Join(err, unsent)
		}
		if route.Token.Valid() {
			f, err := newForward(x, h.routes, route)
			if err != nil {
				return err
			}
			unsent = f.send()
			if x.ran {
				return nil
			}
			if !x.body.rewind(x.r) {
				return errors.Join(errBodySent, unsent)
			}
		}
		if err := h.pause(x, backoff.Next(), route); err != nil {
			return errors.Join(err, unsent)
		}
	}
}

// pause waits for a route that is newer than tried, but no longer than delay, because the same owner may become ready.
func (h *handler) pause(x *exchange, delay time.Duration, tried shard.Route) error {
	after := tried.Token
	if !after.Valid() {
		cached, _ := h.routes.Lookup(x.shard) // The member has rejected this route.
		after = cached.Token
	}
	ctx, cancel := context.WithTimeout(x.r.Context(), min(delay, time.Until(x.deadline)))
	defer cancel()
	_, err := h.routes.Await(ctx, x.shard, after)
	switch {
	case x.r.Context().Err() != nil:
		return fmt.Errorf("%w: shard %d: %w", shard.ErrUnavailable, x.shard, context.Cause(x.r.Context()))
	case !time.Now().Before(x.deadline):
		return fmt.Errorf("%w: shard %d: %w", shard.ErrUnavailable, x.shard, errMaxWait)
	case ctx.Err() != nil:
		return nil
	}
	return err
}

// statusOfUndelivered returns the status for an error of deliver.
func statusOfUndelivered(err error) int {
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case tooLarge:
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, errBodyUnreadable):
		return http.StatusBadRequest
	case errors.Is(err, errBodyConsumed):
		return http.StatusInternalServerError
	}
	return http.StatusServiceUnavailable
}

// fail reports err and answers with status. The client does not get the error's text.
func (x *exchange) fail(status int, err error) {
	x.cfg.OnError(x.r, err)
	text := http.StatusText(status)
	switch status {
	case http.StatusServiceUnavailable:
		x.w.Header().Set("Retry-After", "1")
		text += ": the request did not run"
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		text += ": the request may have run"
	}
	http.Error(x.w, text, status)
}
