package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
)

// A login that waits for the issuer delays the renewal of a lock. So the command runs in the background, one run at a time:
//
//  1. It runs when half of the token's remaining time has passed, and with backoff after a failure.
//  2. A login asks for a run if the token is older than maxTokenAge, because the brokers may no longer accept that token.
//  3. A login waits only if its token is about to expire, or is that old and names no expiry. It then takes the next token. If a run
//     fails instead, it tries a token without an expiry again.
const (
	maxTokenAge = 5 * time.Second
	// minTokenLife exceeds the second that kgo takes off a session's lifetime.
	minTokenLife        = 2 * time.Second
	minRunInterval      = time.Second
	tokenCommandTimeout = 10 * time.Second
	// firstTokenRetries is how long a start retries, so that a wrong command fails soon.
	firstTokenRetries = 5 * time.Second
)

// tokenCommand is the tokenSource of --kafka-oauth-command.
type tokenCommand struct {
	endpoint *Endpoint
	wanted   wake.Signal

	mu     sync.Mutex
	result tokenResult
}

// tokenResult describes the runs so far.
type tokenResult struct {
	token    bearerToken
	received time.Time
	err      error         // Of the last run.
	replaced chan struct{} // It is closed after the next run.
}

// startTokenCommand waits for the first token, and then renews it until the command exits.
func (e *Endpoint) startTokenCommand(ctx context.Context) (*tokenCommand, error) {
	c := &tokenCommand{endpoint: e, wanted: wake.NewSignal()}
	began := time.Now()
	token, err := c.run(ctx)
	for backoff := tokenBackoff(); err != nil; token, err = c.run(ctx) {
		expired := time.Since(began) >= firstTokenRetries && !errors.Is(err, errSlowIssuer)
		if expired || errors.Is(err, errNoShell) || backoff.Wait(ctx) != nil {
			return nil, err
		}
	}
	c.result = tokenResult{token: token, received: time.Now(), replaced: make(chan struct{})}
	renewing, stop := context.WithCancel(context.Background())
	var renewal sync.WaitGroup
	renewal.Go(func() { c.renew(renewing) })
	e.options.AtExit(func() {
		stop()
		renewal.Wait()
	})
	return c, nil
}

func tokenBackoff() retry.Backoff {
	return retry.Backoff{Min: 200 * time.Millisecond, Max: 2 * time.Second}
}

var (
	errSlowIssuer = errors.New("has not finished in time; give its requests a timeout of a few seconds")
	errNoShell    = errors.New("needs /bin/sh, which this system lacks; use --kafka-oauth-file, or an image with a shell")
)

func (c *tokenCommand) run(ctx context.Context) (bearerToken, error) {
	e := c.endpoint
	source := e.source("oauth-command")
	ctx, cancel := context.WithTimeout(ctx, tokenCommandTimeout)
	defer cancel()
	var output limitedOutput
	switch err := e.options.Shell(ctx, e.oauth.command, &output); {
	case len(output) > maxFileSize:
		return bearerToken{}, fmt.Errorf("%s must print at most 1 MiB", source)
	case err != nil && ctx.Err() != nil:
		return bearerToken{}, fmt.Errorf("%s %w", source, errSlowIssuer)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrNotFound): // If the script names a missing program, err is exit status 127.
		return bearerToken{}, fmt.Errorf("%s %w", source, errNoShell)
	case err != nil:
		return bearerToken{}, fmt.Errorf("%s has failed: %v; run it yourself to see its messages, which can contain secrets", source, err)
	}
	return parseToken(source, output)
}

// limitedOutput fails once it exceeds maxFileSize.
type limitedOutput []byte

func (o *limitedOutput) Write(p []byte) (int, error) {
	*o = append(*o, p...)
	if len(*o) > maxFileSize {
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}

// renew applies rule 1.
func (c *tokenCommand) renew(ctx context.Context) {
	for retry.Sleep(ctx, minRunInterval) == nil {
		var due <-chan time.Time
		if expiry := c.last().expiry; !expiry.IsZero() {
			due = time.After(time.Until(expiry)/2 - minRunInterval)
		}
		select {
		case <-due:
		case <-c.wanted:
		case <-ctx.Done():
		}
		for backoff := tokenBackoff(); ctx.Err() == nil && !c.update(ctx); {
			spare := min(time.Until(c.last().expiry)/10, time.Minute) // A long token needs no quick retry.
			_ = retry.Sleep(ctx, max(backoff.Next(), spare))
		}
	}
}

// update runs the command, and reports whether that has succeeded.
func (c *tokenCommand) update(ctx context.Context) bool {
	token, err := c.run(ctx)
	if c.current().err == nil && ctx.Err() == nil {
		c.endpoint.reportKept("token", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.wanted: // This run answers it.
	default:
	}
	close(c.result.replaced)
	c.result.replaced = make(chan struct{})
	c.result.err = err
	if err == nil {
		c.result.token = token
		c.result.received = time.Now()
	}
	return err == nil
}

func (c *tokenCommand) current() tokenResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.result
}

func (c *tokenCommand) last() bearerToken { return c.current().token }

// forLogin applies rules 2 and 3.
func (c *tokenCommand) forLogin(ctx context.Context) (bearerToken, error) {
	is := c.current()
	if time.Since(is.received) >= maxTokenAge || !is.isUsable() {
		c.wanted.Notify()
	}
	limit := time.After(tokenCommandTimeout + minRunInterval) // kgo sets no deadline.
	for !is.isUsable() {
		select {
		case <-is.replaced:
			is = c.current()
		case <-limit:
			return bearerToken{}, cmp.Or(is.err, fmt.Errorf("%s %w", c.endpoint.source("oauth-command"), errSlowIssuer))
		case <-ctx.Done():
			return bearerToken{}, context.Cause(ctx)
		}
	}
	return is.token, nil
}

func (r tokenResult) isUsable() bool {
	age := time.Since(r.received)
	if r.token.expiry.IsZero() {
		return age < maxTokenAge || r.err != nil
	}
	return time.Until(r.token.expiry) >= minTokenLife || age < minRunInterval // This machine's clock may be ahead.
}
