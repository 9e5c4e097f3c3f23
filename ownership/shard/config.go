package shard

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// Backend stores shard sets. Get one from cassandra.Shards, kafka.Shards or memory.Shards. It serves any number of sets and
// needs no Close. Its methods are for this package only.
type Backend = shardset.Backend

// Limits of [Config].
const (
	MaxSize    = shardset.MaxSize    // 65,536 shards; Kafka allows 10,000
	MaxWeight  = shardset.MaxWeight  // 1,000
	MaxAddress = shardset.MaxAddress // bytes
)

// Config names a set and describes this member. The backend's configuration supplies the owner name, timing and hooks.
type Config struct {
	// Name identifies the set: 1 to 128 letters, digits, '.', '_' and '-'.
	Name string
	// Size is the number of shards, from 1 to [MaxSize]. The first member stores it, and it cannot change.
	Size int
	// Address tells other processes where to send requests for this member's shards. Tenure only publishes it. Optional.
	Address string
	// Weight is this member's share relative to the others, up to [MaxWeight]. Default 1. Kafka refuses other weights.
	Weight int
	// MaxShards caps the shards that this member owns. If all members are at their cap, the other shards stay unowned.
	// Default: no cap. Kafka refuses it.
	MaxShards int
	// MaxMoves limits how many shards this member hands over at once, and how many it receives at once. A move lasts until
	// Load has returned. The limit does not apply to unowned or failing shards, nor to the end of a [Member.Drain].
	// Default: Size/32, within 8 to 128. Kafka refuses it.
	MaxMoves int
}

func (c Config) validate() error {
	var errs []error
	inRange := func(field string, n, low, high int, remedy string) {
		if n < low || n > high {
			errs = append(errs, ownership.Invalid(field, n, fmt.Sprintf("must be from %d to %d", low, high), remedy))
		}
	}
	inRange("Size", c.Size, 1, MaxSize, "use about ten times the largest number of members")
	inRange("Weight", c.Weight, 0, MaxWeight, "leave it 0 for an equal share")
	inRange("MaxShards", c.MaxShards, 0, MaxSize, "leave it 0 for no cap")
	inRange("MaxMoves", c.MaxMoves, 0, MaxSize, "leave it 0 for the default")
	if err := shardset.CheckAddress("Address", c.Address); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,128}$`)

func checkSet(ctx context.Context, backend Backend, name string) error {
	var errs []error
	if ctx == nil {
		errs = append(errs, ctxutil.ErrNil)
	}
	if backend == nil {
		errs = append(errs, ownership.Invalid("backend", "nil", "must not be nil", "get one from an adapter's Shards function"))
	}
	if !validName.MatchString(name) {
		errs = append(errs, ownership.Invalid("Name", fmt.Sprintf("%.60q", name), "must be 1 to 128 letters, digits, '.', '_' and '-'", `use a name such as "orders"`))
	}
	return errors.Join(errs...)
}
