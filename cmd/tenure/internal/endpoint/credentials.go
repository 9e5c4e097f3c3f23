package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
)

// credentials gives each new connection the current content of an endpoint's files. A file that has become unusable
// leaves its last good value in force.
type credentials struct {
	endpoint *Endpoint
	tls      *tlsfiles.Reloader // It is nil without TLS.
	oauth    *oauthLogin        // It is nil for other logins.
	password lastGood[string]
}

// loadCredentials reads the files for the first time, when there is no value to fall back on.
func (e *Endpoint) loadCredentials(ctx context.Context) (*credentials, error) {
	oauth, err := e.loadOAuth(ctx)
	if err != nil {
		return nil, err
	}
	password, passwordErr := e.password()
	secure, tlsErr := e.loadTLS()
	if err := cmp.Or(passwordErr, tlsErr); err != nil {
		return nil, err
	}
	c := &credentials{endpoint: e, oauth: oauth, tls: secure}
	c.password.value = password
	if secure != nil {
		var exited atomic.Bool
		e.options.AtExit(func() { exited.Store(true) })
		secure.Watch(func(err error) { e.options.Notice("%v", err) }, exited.Load)
	}
	return c, nil
}

// tlsConfig returns the configuration of one connection, or nil if TLS is off.
func (c *credentials) tlsConfig() *tls.Config {
	if c.tls == nil {
		return nil
	}
	return c.tls.Config()
}

// errLoginRefused marks the error of a trial login that the server has answered.
var errLoginRefused = errors.New("the server refuses it")

// trialTimeout bounds a trial login, which delays the connection that has asked for the password.
const trialTimeout = 2 * time.Second

// currentPassword returns the password for one login. Only the server can tell a half-written password from a whole one, and the
// file may change before the server does. So a changed password gets a trial login first.
func (c *credentials) currentPassword(try func(ctx context.Context, password string) error) string {
	e := c.endpoint
	password, err := e.password()
	if err == nil && password != c.password.get() {
		ctx, cancel := context.WithTimeout(context.Background(), trialTimeout)
		defer cancel()
		err = try(ctx, password)
		if err != nil && !errors.Is(err, errLoginRefused) {
			return password // It is the better guess, but not yet a value to fall back on.
		}
		if err != nil {
			err = fmt.Errorf("%s has a new password, but %w", e.source("password-file"), err)
		}
	}
	e.reportKept("password", c.password.update(password, err))
	return c.password.get()
}

func (e *Endpoint) reportKept(what string, cause error) {
	if cause != nil {
		e.options.Notice("still using the previous %s: %v", what, cause)
	}
}

// lastGood holds the last value that was read without an error. It is safe for concurrent use.
type lastGood[T any] struct {
	mu      sync.Mutex
	value   T
	failing bool
}

func (g *lastGood[T]) get() T {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.value
}

// update records the result of a read. It returns only the first of consecutive errors.
func (g *lastGood[T]) update(value T, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	repeated := g.failing
	g.failing = err != nil
	if err == nil {
		g.value = value
	}
	if repeated {
		return nil
	}
	return err
}
