package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/leased"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// EndSessions ends the sessions in cfg.Keyspace of the process that last had cfg.SessionFile, so that other processes take over
// without waiting for the TTL or for a restart. Call it on the same host after that process has exited, as `tenure end-session`
// does. It fails while that process lives, and if the file does not prove its exit.
//
// It returns the sessions that it has ended, even if it also returns an error. If the error matches [ownership.ErrUnknown], a
// session that is not in that list may have ended too. The call is safe to repeat, and never changes the file.
// cfg.Owner may be empty.
func EndSessions(ctx context.Context, session *gocql.Session, cfg Config) ([]ownership.Member, error) {
	ended, err := endSessions(ctx, session, cfg.withDefaults())
	if err != nil {
		return ended, fmt.Errorf("cassandra.EndSessions: %w", err)
	}
	return ended, nil
}

func endSessions(ctx context.Context, session *gocql.Session, cfg Config) ([]ownership.Member, error) {
	if err := joinContextError(ctx, cfg.validateWriter(session)); err != nil {
		return nil, err
	}
	exited, err := sessionfile.Read(cfg.SessionFile)
	if err != nil {
		return nil, err
	}
	a := newLeaseAdmin(session, cfg)
	stored, err := a.readSettings(ctx)
	if err != nil {
		return nil, err
	}
	if err := stored.compare(cfg); err != nil { // A certificate at another serial level could lose against a renewal.
		return nil, err
	}
	exited = slices.DeleteFunc(exited, func(s sessionfile.Session) bool {
		return s.Backend != sessionfile.Cassandra || s.Place != cfg.Keyspace
	})
	return sessionfile.EndAll(ctx, exited, a.endExited)
}

// listedStore lists its sessions in the session file.
type listedStore struct {
	*leasestore.Store
	admin *admin
	entry *sessionfile.Entry
}

func (s listedStore) SessionEntry() *sessionfile.Entry { return s.entry }

// shardStore gives each member of a set its own entry in the session file.
type shardStore struct {
	*leasestore.Store
	admin *admin
}

func (s shardStore) StartEntry(ctx context.Context, set string) (*sessionfile.Entry, error) {
	return s.admin.startEntry(ctx, set)
}

func (a *admin) startEntry(ctx context.Context, set string) (*sessionfile.Entry, error) {
	return sessionfile.Start(ctx, sessionfile.Config{
		Path:    a.cfg.SessionFile,
		Session: sessionfile.Session{Backend: sessionfile.Cassandra, Place: a.cfg.Keyspace, TTL: a.cfg.Timing.TTL, Set: set},
		End:     a.endExited,
		Hooks:   a.cfg.Hooks,
	})
}

// endExited writes the session's death certificate, and then the hints that make waiters and shard members notice it. The
// session's grants stay, so a takeover still applies LockDelay.
func (a *admin) endExited(ctx context.Context, s sessionfile.Session) (found bool, err error) {
	store := a.store()
	if s.ID != "" {
		if found, err = a.certifyExit(ctx, store, s.ID); err != nil {
			return false, err
		}
	}
	err = a.RetryPaced(ctx, a.Timeout, func(ctx context.Context) error {
		if s.Set != "" {
			return store.PutHint(ctx, leased.LeaveHint(s))
		}
		return cmp.Or(store.PutHint(ctx, s.ExitHint()), hint.ClearInboxes(ctx, store, s.ID, s.TTL))
	})
	if s.Set == "" && (errors.Is(err, hint.ErrNoTable) || errors.Is(err, fs.ErrPermission)) {
		return found, nil // Locks work without hints, and their waiters then read the session.
	}
	return found, sessionfile.NotAnnounced(err)
}

// certifyExit reports whether the session was alive. Claimants need not wait after this certificate, unlike after a forced
// revocation.
func (a *admin) certifyExit(ctx context.Context, store lease.Store, session string) (found bool, _ error) {
	retrying, cancel := context.WithTimeout(ctx, 3*a.Timeout) // It cancels no request.
	defer cancel()
	id, err := gocql.ParseUUID(session)
	if err != nil {
		return false, err
	}
	unknown := false
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: a.Timeout / 4}
	for failures := 0; ; failures++ {
		res, alive := a.tryCertify(cqlclient.AfterFailures(ctx, failures), store, lease.ID(id))
		unknown = unknown || res.Outcome == ownership.Unknown
		switch {
		case res.Outcome == ownership.Applied:
			return true, nil
		case !alive && res.Err == nil:
			return unknown, nil
		}
		// The next read shows the seq of a late renewal, or the result of an unknown write.
		permanent := errors.Is(res.Err, ownership.ErrInvalid) || errors.Is(res.Err, fs.ErrPermission)
		retries := retrying
		if failures < cqlclient.Attempts-1 { // Slow nodes need an attempt with the longest timeout.
			retries = ctx
		}
		if !permanent && backoff.Wait(retries) == nil {
			continue
		}
		err := res.Err
		if !permanent {
			err = ctxutil.WithCause(retrying, err)
		}
		if unknown {
			err = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return false, fmt.Errorf("ending session %s: %w", session, err)
	}
}

func (a *admin) tryCertify(ctx context.Context, store lease.Store, id lease.ID) (res lease.Result[lease.Session], alive bool) {
	var row lease.Session
	err := a.Paced(ctx, a.Timeout, 0, func(ctx context.Context) (err error) {
		row, err = store.Session(ctx, id)
		return err
	})
	if err != nil {
		return lease.NotSent[lease.Session](err), false
	}
	if !row.Alive() {
		return lease.Refused(row), false
	}
	_ = a.Paced(ctx, a.Timeout, 0, func(ctx context.Context) error {
		res = store.Kill(ctx, id, &row.Seq, 0)
		return res.Err
	})
	return res, true
}
