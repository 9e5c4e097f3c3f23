// Package leased implements shard sets on a lease.Store, for packages cassandra and memory.
//
// Each member publishes one hint, its record, with its address and the shards it holds. One read of a set's records gives
// the routing table and the planner's input. Records are only advice: a shard changes owner only by a claim of package lease.
//
// In a planned move, the receiver lists the shard as wanted and polls its row, the owner stops the work and releases the
// shard, and the receiver claims it.
//
// A frozen receiver asks for nothing, so no work stops for it. A member that cannot claim marks itself as paused, and the
// others take its share. For a receiver that has crashed, see silence.go.
//
// A set has its own buckets of up to 128 adjacent shards, so one request can claim or release many of them. A definition
// row stores the set's format and size. Routing and planning never read the rows of the shards.
//
// A record also has the member's weight, its cap and its health report. Records expire by their TTL, and Cassandra's
// table of hints has gc_grace_seconds = 0, so former members leave no tombstones behind.
package leased

import (
	"cmp"
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Store is a lease.Store with hints. Its buckets must be separate from those of plain resources, it must accept any
// bucket name, and it must read a bucket of maxBucketSize rows in one request.
type Store interface {
	lease.Store
	hint.Store
	// ScanGrants visits each grant with its bucket's counter. timeout bounds each request.
	ScanGrants(ctx context.Context, timeout time.Duration, visit func(lease.Grant, ownership.Token) error) error
}

type backend struct {
	store   Store
	cfg     lease.Config
	timeout *ctxutil.Timeout
}

// New returns a backend, or an error if cfg is invalid. It ignores cfg.Store. Only Join needs cfg.Owner.
func New(store Store, cfg lease.Config) (shardset.Backend, error) {
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	check := cfg
	check.Store, check.Owner = store, cmp.Or(cfg.Owner, "router")
	if _, err := lease.New(check); err != nil {
		return nil, err
	}
	cfg.Timing.Granularity = max(cfg.Timing.Granularity, store.Limits().Granularity)
	cfg.Timing = cfg.Timing.WithDefaults()
	cfg.PollEvery = cmp.Or(cfg.PollEvery, lease.DefaultPollEvery)
	cfg.AuditEvery = cmp.Or(cfg.AuditEvery, lease.DefaultAuditEvery)
	return &backend{store: store, cfg: cfg, timeout: ctxutil.NewTimeout(cfg.Timing.RequestTimeout)}, nil
}

func (b *backend) Settings() (ownership.Hooks, ownership.Timing) { return b.cfg.Hooks, b.cfg.Timing }

func (b *backend) request(ctx context.Context) (context.Context, context.CancelFunc) {
	return b.timeout.Request(ctx)
}

// idlePoll is the mean interval between reads of the records. Above 50 members it grows, so that the rate of rows read per
// member stays constant.
// By default it is 500 ms, and each member above 50 adds 10 ms.
func (b *backend) idlePoll(members int) time.Duration {
	return 2 * b.cfg.PollEvery * time.Duration(max(members, 50)) / 50
}

// activePoll replaces idlePoll while the member takes part in a move.
func (b *backend) activePoll(members int) time.Duration { return b.idlePoll(members) / 10 }

// settleTime is how long the membership must be unchanged before a rebalance, so that members that start together cause
// one rebalance.
func (b *backend) settleTime(members int) time.Duration {
	return 6*b.cfg.PollEvery + b.idlePoll(members)
}

// failures reports consecutive failures of one operation through OnTrouble.
type failures struct {
	hooks   ownership.Hooks
	event   ownership.TroubleEvent
	since   time.Time
	retries hookutil.Retries
}

func (b *backend) newFailures(set string, owner ownership.Owner) *failures {
	return &failures{hooks: b.cfg.Hooks, event: ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: set, Owner: owner}}
}

// record takes the result of one attempt.
func (f *failures) record(err error) {
	if err == nil {
		f.event.Attempt, f.event.Waited = 0, 0
		f.retries.Succeeded(f.hooks)
		return
	}
	if f.event.Attempt++; f.event.Attempt == 1 {
		f.since = time.Now()
	}
	f.event.Waited, f.event.Err = time.Since(f.since), err
	f.retries.Failed(f.hooks, f.event)
}
