// Package shardset is the contract between package shard and the adapters. It is internal so that it can change.
package shardset

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/ownership"
)

// MaxSize is the largest number of shards in a set.
const MaxSize = 65_536

// MaxWeight is the largest weight of a member.
const MaxWeight = 1000

// ErrMoved is the cause with which a backend cancels work for a planned move.
var ErrMoved = errors.New("the shard is moving to another member")

// Backend stores shard sets. Package shard has validated the arguments. The contexts bound only the calls.
type Backend interface {
	// Settings returns the adapter's hooks, and its timing with defaults.
	Settings() (ownership.Hooks, ownership.Timing)
	// Join creates the set if it is missing, and joins it. A size that differs from the stored one, or an option that
	// the backend lacks, is an ErrInvalid that changes nothing.
	Join(ctx context.Context, spec Spec, serve Serve) (Membership, error)
	// Observe loads an existing set and follows it. It writes nothing. A missing set is an ErrInvalid.
	Observe(ctx context.Context, name string) (View, error)
}

// Spec has the fields of shard.Config.
type Spec struct {
	Name      string
	Size      int
	Address   string
	Weight    int
	MaxShards int
	MaxMoves  int
}

// Serve runs a shard's work until ctx or the tenure ends. A backend calls it once per tenure, in a new goroutine, and
// never twice at once for one shard. The backend releases the tenure afterwards in a deferred call, because Serve may end
// with runtime.Goexit.
type Serve func(ctx context.Context, shard int, t *ownership.Tenure)

// View is a cache of a set's state. Only Close may send requests.
type View interface {
	Size() int
	// Route returns the zero Route if the shard has no live owner. shard is in range.
	Route(shard int) Route
	Members() []MemberInfo
	// Close is idempotent.
	Close(ctx context.Context) error
}

// Membership is a joined set. Its Close stops the work, releases the shards and leaves.
type Membership interface {
	View
	Self() ownership.Owner
	// Drain hands over all shards and accepts no more. The View stays up to date.
	Drain(ctx context.Context) error
}

// Route has the fields of shard.Route.
type Route struct {
	Owner   ownership.Owner
	Address string
	Token   ownership.Token
}

// MemberInfo has the fields of shard.MemberInfo.
type MemberInfo struct {
	Owner    ownership.Owner
	Address  string
	Shards   int
	Target   int
	Draining bool
}
