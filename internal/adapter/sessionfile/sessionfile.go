// Package sessionfile proves that a process has exited, so that its sessions can be ended before their TTL.
//
// The kernel releases a flock only when every process that shares it has exited. A frozen process keeps it.
//
//  1. A process locks the file, and lists each session in it before the session's first tenure.
//  2. It unlocks the file only if all its work has ended. Otherwise it keeps the lock until it exits.
//  3. So whoever gets the lock knows that no listed session has any work. That holds only for the file that was locked, so the
//     record must have the current boot id and the file's own device and inode, and a correct checksum.
//  4. The file system must be local. A server can drop the lock of a client that still runs.
//  5. If the record names a command's process group, that group must have ended too. A reader in another PID namespace cannot
//     check that, and assumes a container, whose processes end together.
//
// In every other case the sessions expire. The record names no cluster: session ids are random, so a request to another cluster
// finds nothing to end.
//
// gVisor keeps locks inside its sandbox. Rule 4 refuses its host mounts, which it reports as 9P. Rule 3 refuses the record of another
// container, because each mount of /proc has a random boot id. This was read in gVisor's source, and not run.
package sessionfile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// Resource is the TroubleEvent.Resource of this package's warnings.
const Resource = "session file"

// Backend names an adapter.
type Backend string

// The backends.
const (
	Cassandra Backend = "cassandra"
	Kafka     Backend = "kafka"
)

// Session has what is needed to end one session. It has no secret.
type Session struct {
	Backend Backend       `json:"backend"`
	Place   string        `json:"place"` // Config.Keyspace or Config.Group.
	TTL     time.Duration `json:"ttl"`
	Owner   string        `json:"owner,omitempty"`
	ID      string        `json:"id,omitempty"` // The session id or member id. A shard member on Cassandra can have none.

	Set string `json:"set,omitempty"` // Of a shard member on Cassandra.

	Group       string `json:"group,omitempty"` // The Kafka group that has the member.
	ClaimsTopic string `json:"claims,omitempty"`
	Generation  int32  `json:"generation,omitempty"` // Of the member's last assignment; 0 in the queue mode.

	// Expires is set, in Unix milliseconds, when nobody renews the session any more. The file then drops the session at that time.
	Expires int64 `json:"expires,omitempty"`
}

// Member describes the session to users.
func (s Session) Member() ownership.Member {
	return ownership.Member{Owner: ownership.ParseOwner(s.Owner), Session: s.ID}
}

// abandoned returns s with Expires set. A Kafka member can outlast its TTL by one rebalance, by default two TTLs.
func (s Session) abandoned() Session {
	if s.Expires == 0 {
		s.Expires = time.Now().Add(3 * s.TTL).UnixMilli()
	}
	return s
}

func (s Session) expired() bool { return s.Expires != 0 && time.Now().UnixMilli() > s.Expires }

// NotAnnounced explains the error of a hint that was written after a session had ended. It returns nil for nil.
func NotAnnounced(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("its session has ended, and notifying the other processes failed: %w", err)
}

// An EndFunc ends the session of a process that has exited. It reports whether the backend still had the session.
type EndFunc func(context.Context, Session) (found bool, err error)

// Config describes one client of a backend. The clients of a process can share a file.
type Config struct {
	Path    string
	Session Session // Its fields that are known at the start.
	End     EndFunc
	Hooks   ownership.Hooks
}

// An Entry is one client's place in the file. The methods of a nil Entry do nothing.
type Entry struct {
	file  *File
	hooks ownership.Hooks

	// Guarded by File.mu.
	session Session
	closed  bool
}

// Start opens the file, and ends the sessions that an exited process had in the same keyspace or group. It reports a failure to
// end them to the hooks, because they still expire. It returns nil if the path is empty.
func Start(ctx context.Context, cfg Config) (*Entry, error) {
	if cfg.Path == "" {
		return nil, nil
	}
	e := &Entry{hooks: cfg.Hooks, session: cfg.Session}
	var err error
	if e.file, err = Open(ctx, cfg.Path, e.warn); err != nil {
		return nil, err
	}
	predecessors := slices.DeleteFunc(e.file.add(e), func(s Session) bool {
		return s.Backend != cfg.Session.Backend || s.Place != cfg.Session.Place
	})
	_, err = EndAll(ctx, predecessors, cfg.End)
	if ctx.Err() != nil {
		e.Close(true)
		return nil, context.Cause(ctx)
	}
	if err != nil {
		e.warn(err)
	}
	return e, nil
}

// Set lists the client's session, in place of its previous one. The previous one expires if it has not ended.
func (e *Entry) Set(change func(*Session)) {
	if e == nil {
		return
	}
	if err := e.file.update(e, change); err != nil {
		e.warn(err)
	}
}

// Close removes the entry if its work and its session have ended. Otherwise the session stays listed, and the file stays locked
// until this process exits. Close is idempotent.
func (e *Entry) Close(ended bool) {
	if e != nil && e.file.remove(e, ended) {
		e.file.Close()
	}
}

func (e *Entry) warn(err error) {
	event := ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: Resource, Attempt: 1, Err: err}
	hookutil.Report(e.hooks, event)
}

// A Provider is a lease.Store whose sessions are listed in a file.
type Provider interface {
	SessionEntry() *Entry
}

// EndAll ends sessions in parallel, and returns those that the backend still had. The error has every failure, so
// that a refusal cannot hide an unknown outcome.
func EndAll(ctx context.Context, sessions []Session, end EndFunc) (ended []ownership.Member, _ error) {
	var failures []error
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, s := range sessions {
		calls.Go(func() {
			found, err := end(ctx, s)
			mu.Lock()
			defer mu.Unlock()
			if found {
				ended = append(ended, s.Member())
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("%q has exited, but its work in %q may not move before the TTL: %w", s.Owner, s.Place, err))
			}
		})
	}
	calls.Wait()
	return ended, errors.Join(failures...)
}
