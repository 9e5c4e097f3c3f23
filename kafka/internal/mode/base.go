// Package mode has what the two modes of package kafka have in common: their configuration, their reports, the reopening of
// the claims log, and the sequence of Close. The modes are the packages lockqueue and slotgroup.
package mode

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

// Config is a validated configuration.
type Config struct {
	Group            string
	ClaimsTopic      string
	Owner            ownership.Owner
	Timing           ownership.Timing
	RebalanceTimeout time.Duration
	Hooks            ownership.Hooks
	Probes           ownership.Hooks // The user's hooks without a wrapper, for package readyprobe.
	Clock            clock.Clock
	Client           []kgo.Opt
	Entry            *sessionfile.Entry // Nil without a session file. Cancel or Close closes it.

	// OpenLog opens the claims log so that its tokens exceed known.
	OpenLog func(ctx context.Context, known ownership.Token, onChange func(claimlog.Change)) (*claimlog.Log, error)
}

// Base is the part of a process that does not depend on its mode. It is safe for concurrent use.
type Base struct {
	cfg     Config
	timeout *ctxutil.Timeout

	closing       context.Context
	beginClosing  context.CancelCauseFunc
	background    context.Context
	endBackground context.CancelFunc
	goroutines    sync.WaitGroup
	unfinished    background.Group

	closeCalled atomic.Bool
	closed      chan struct{} // Closed after closeErr is set.
	closeErr    error
}

// NewBase starts nothing.
func NewBase(cfg Config) *Base {
	b := &Base{cfg: cfg, timeout: ctxutil.NewTimeout(cfg.Timing.RequestTimeout), closed: make(chan struct{})}
	b.closing, b.beginClosing = context.WithCancelCause(context.Background())
	b.background, b.endBackground = context.WithCancel(context.Background())
	return b
}

// Unfinished returns the group for storewatch.Backend.
func (b *Base) Unfinished() *background.Group { return &b.unfinished }

// Config returns the configuration.
func (b *Base) Config() Config { return b.cfg }

// Timeout returns the timeout of the process's requests other than renewals.
func (b *Base) Timeout() *ctxutil.Timeout { return b.timeout }

// Closing returns a context that ends when Close begins. It cancels the user's calls. A mode must check it under the lock
// under which it creates a tenure.
func (b *Base) Closing() context.Context { return b.closing }

// Background returns a context that ends after the work has drained. It stops the goroutines.
func (b *Base) Background() context.Context { return b.background }

// Go starts a goroutine that [Base.Wait] waits for.
func (b *Base) Go(f func()) { b.goroutines.Go(f) }

// Wait waits for the goroutines.
func (b *Base) Wait() { b.goroutines.Wait() }

// Cancel ends both contexts, after a mode has failed to start.
func (b *Base) Cancel() {
	b.beginClosing(ownership.ErrClosed)
	b.endBackground()
	b.cfg.Entry.Close(true)
}

// NewRenewer returns the clients for the renewals of a session.
func (b *Base) NewRenewer() (*membership.Renewer, error) {
	opts := append(kclient.OutageOptions(), kgo.WithContext(b.background), kgo.DisableClientMetrics(), kclient.LogWarningsOnly(b.cfg.Client))
	opts = append(opts, kgo.MetadataMaxAge(time.Hour)) // A renewal would wait behind a periodic request. A failure refreshes the metadata.
	return membership.NewRenewer(b.cfg.Timing, func() (*kgo.Client, error) { return kclient.New(b.cfg.Timing.RequestTimeout, b.cfg.Client, opts...) })
}

// ListMember lists the process's group member in its session file.
func (b *Base) ListMember(member membership.Member) {
	b.cfg.Entry.Set(func(s *sessionfile.Session) {
		s.Owner = b.cfg.Owner.String()
		s.ID = member.ID
		s.Group = member.Group
		s.Generation = member.Generation
	})
}

// ReopenLog retries until it has opened a log in place of one that failed with cause. It returns nil if ctx ends first.
func (b *Base) ReopenLog(ctx context.Context, known ownership.Token, cause error, onChange func(claimlog.Change)) *claimlog.Log {
	failures := b.NewTrouble(b.cfg.ClaimsTopic, 0)
	failures.Note(cause)
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: min(time.Second, b.cfg.Timing.RenewEvery)}
	for ctx.Err() == nil {
		log, err := b.cfg.OpenLog(ctx, known, onChange)
		if err == nil {
			failures.Note(nil)
			return log
		}
		failures.Note(errors.Join(err, cause))
		_ = backoff.Wait(ctx)
	}
	return nil
}
