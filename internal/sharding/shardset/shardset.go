// Package shardset is the contract between package shard and the adapters. It is internal so that it can change.
package shardset

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// MaxSize is the largest number of shards in a set.
const MaxSize = 65_536

// MaxWeight is the largest weight of a member.
const MaxWeight = 1000

// ErrMoved is the cause with which a backend cancels work for a planned move.
var ErrMoved = errors.New("the shard is moving to another member")

// ErrShuttingDown is matched by the error of a wait for a shard shortly before the deadline of a drain.
var ErrShuttingDown = errors.New("this member is shutting down")

// ForwardedKey marks the context of a request that another process has routed to this one.
type ForwardedKey struct{}

// ErrNoSet is matched by the error of Observe for a set that does not exist.
var ErrNoSet = errors.New("the shard set does not exist")

// Missing makes err, an ErrInvalid, match ErrNoSet too.
func Missing(err error) error { return missingError{err} }

type missingError struct{ error }

func (e missingError) Unwrap() []error { return []error{e.error, ErrNoSet} }

// Backend stores shard sets. It is exported as shard.Backend, so it can get no more methods.
// Package shard has validated the arguments. The contexts bound only the calls.
type Backend interface {
	// Settings returns the adapter's hooks, and its timing with defaults.
	Settings() (ownership.Hooks, ownership.Timing)
	// Join creates the set if it is missing, and joins it. A size that differs from the stored one, or an option that
	// the backend lacks, is an ErrInvalid that changes nothing.
	Join(ctx context.Context, spec Spec, serve Serve) (Membership, error)
	// Observe loads an existing set and follows it. It writes nothing. The error for a missing set comes from Missing.
	Observe(ctx context.Context, name string) (View, error)
}

// Lister is a Backend that can list its sets.
type Lister interface {
	// Sets returns the names in any order.
	Sets(ctx context.Context) ([]string, error)
}

// Spec has the fields of shard.Config, and the member's tracker.
type Spec struct {
	Name      string
	Size      int
	Address   string
	Weight    int
	MaxShards int
	MaxMoves  int

	// Health is run by the backend, which reports its tenures to it, publishes its report and obeys its MayClaim.
	Health *supervise.Supervisor
}

// Serve runs a shard's work until ctx or the tenure ends. A backend calls it once per tenure, in a new goroutine, and
// never twice at once for one shard. The backend releases the tenure afterwards in a deferred call, because Serve may end
// with runtime.Goexit.
type Serve func(ctx context.Context, shard int, t *ownership.Tenure)

// Routes is a cache of a set's state. Its methods send no request.
type Routes interface {
	Size() int
	// Route returns the zero Route if the shard has no live owner. shard is in range.
	Route(shard int) Route
	Members() []MemberInfo
	// Reports lists the members, including the owners of the shards in [first, end). Only Owner and Report are reliable.
	// Unlike Members, it reads no route outside that range.
	Reports(first, end int) []MemberInfo
}

// View keeps Routes up to date.
type View interface {
	Routes
	// NextChange returns a channel that is closed when a route may have changed. The call shows that a request is waiting,
	// so a view that polls does so sooner.
	NextChange() <-chan struct{}
	// Request stores an operator's request for a member.
	Request(ctx context.Context, r Request) error
	// Close is idempotent.
	Close(ctx context.Context) error
}

// CrashReader is implemented by the result of Observe.
type CrashReader interface {
	// Suspects is quarantine.Suspects for the set.
	Suspects(ctx context.Context) (map[int]bool, error)
}

// Membership is a joined set. Its Close stops the work, releases the shards and leaves.
type Membership interface {
	View
	Self() ownership.Owner
	// Drain starts to hand over all shards and accepts no more. The View stays up to date. The channel is closed when the
	// member has no tenure left and has published that, or has given up.
	Drain() <-chan struct{}
	// Hurry makes a drain stop all remaining work at once, whether or not other members are ready for it.
	Hurry()
	// DrainError returns an ErrUnknown if a finished drain could not confirm its releases.
	DrainError() error
	// RouteDelay is how long the other processes need to see a published change.
	RouteDelay() time.Duration
}

// Route has the fields of shard.Route.
type Route struct {
	Owner   ownership.Owner
	Address string
	Token   ownership.Token
}

// MemberInfo is the source of shard.MemberInfo.
type MemberInfo struct {
	Owner     ownership.Owner
	Address   string
	Shards    int
	Target    int
	Draining  bool
	MaxShards int
	Report    supervise.Report // It may be the zero Report if all shards run.
}

// Degraded reports whether a set needs even a member that is on probation: most shards fail, or some shard has no owner
// although it has not failed. A few shards that fail everywhere would probably fail on that member too.
func Degraded(v Routes) bool {
	failed := map[int]bool{}
	for _, m := range v.Members() {
		for shard, c := range m.Report.Conditions(v.Size()) {
			route := v.Route(shard)
			if (c.State == supervise.Failing || c.State == supervise.Stalled) && (route.Owner == m.Owner || route.Token == 0) {
				failed[shard] = true
			}
		}
	}
	for shard := range v.Size() {
		if v.Route(shard).Token == 0 && !failed[shard] {
			return true
		}
	}
	return 2*len(failed) > v.Size()
}
