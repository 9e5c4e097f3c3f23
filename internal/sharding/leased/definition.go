package leased

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// format is the version of a set's definition, bucket rule and member records.
const format = 1

const maxBucketSize = 128

// set is a set's definition. It is stored as a grant that is never released, in a bucket named after the set, with
// definitionText as its owner.
type set struct {
	name string
	size int
}

const definitionText = "shard set, format %d, size %d"

func (s set) resource(shard int) string { return s.name + "/" + strconv.Itoa(shard) }

func (s set) resources(shards []int) []string {
	names := make([]string, len(shards))
	for i, shard := range shards {
		names[i] = s.resource(shard)
	}
	return names
}

// shard is the inverse of resource.
func (s set) shard(resource string) int {
	n, _ := strconv.Atoi(resource[len(s.name)+1:])
	return n
}

// bucket returns the bucket of a shard. The rule is part of the stored format: another rule would give a shard two rows.
// A bucket holds adjacent shards. A small set has about 16 buckets, so that members rarely contend for one.
func (s set) bucket(shard int) string {
	return s.name + "/bucket-" + strconv.Itoa(shard/min((s.size+15)/16, maxBucketSize))
}

func (s set) byBucket(shards []int) map[string][]int {
	groups := map[string][]int{}
	for _, shard := range shards {
		bucket := s.bucket(shard)
		groups[bucket] = append(groups[bucket], shard)
	}
	return groups
}

// scope is the hint scope of the member records.
func (s set) scope() string { return "members/" + s.name }

// crashScope is the hint scope of package quarantine.
func (s set) crashScope() string { return "crashes/" + s.name }

// definitionError says that the stored definition does not fit this process.
type definitionError struct{ error }

func (e definitionError) Unwrap() error { return e.error }

// readSet returns size 0 if the set does not exist. A plain read suffices, because a definition never changes.
func (b *backend) readSet(ctx context.Context, name string) (set, error) {
	state, err := b.store.Peek(ctx, name, []string{name})
	s, row := set{name: name}, state.Rows[name]
	if err != nil || !row.Found {
		return s, err
	}
	var version int
	if _, err := fmt.Sscanf(row.Owner, definitionText, &version, &s.size); err != nil || version != format || s.size < 1 || s.size > shardset.MaxSize {
		return s, definitionError{ownership.Invalid("the stored definition", fmt.Sprintf("%.60q", row.Owner), fmt.Sprintf("must have format %d", format), "upgrade Tenure")}
	}
	return s, nil
}

// Sets implements shardset.Lister. Only a definition has a resource name without a slash.
func (b *backend) Sets(ctx context.Context) (names []string, _ error) {
	err := b.store.ScanGrants(ctx, b.cfg.Timing.RequestTimeout, func(g lease.Grant, _ ownership.Token) error {
		if !strings.Contains(g.Resource, "/") {
			names = append(names, g.Resource)
		}
		return nil
	})
	return names, err
}

var errBeingDefined = errors.New("another member is creating the set")

// define stores the definition if it is missing, and otherwise checks it. All members of a new set may call it at once, so it
// writes only when the caller's contention says that an attempt is due.
func (b *backend) define(ctx context.Context, want set, contention *retry.Contention) error {
	stored, err := b.readSet(ctx, want.name)
	switch {
	case err != nil || stored == want:
		return err
	case stored.size > 0:
		return definitionError{ownership.Invalid("Size", want.size, fmt.Sprintf("must be %d, the stored size", stored.size), "to change the size, use a new Name")}
	case !contention.Due():
		return errBeingDefined
	}
	began := time.Now()
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	res := b.store.Claim(ctx, lease.Claim{
		Bucket: want.name, Next: 1, Attempt: lease.NewID(), Rows: []lease.ClaimRow{{Resource: want.name}},
		Owner: fmt.Sprintf(definitionText, format, want.size),
	})
	switch {
	case res.Outcome == ownership.Unknown:
		contention.Failed(began)
		return fmt.Errorf("creating the set: %w: %w", ownership.ErrUnknown, res.Err)
	case res.Outcome == ownership.NotApplied && res.Err == nil:
		return errBeingDefined
	}
	return res.Err
}

// creationTTLs is the number of TTLs for which the members of a new set may contend for its definition.
const creationTTLs = 4

// defineAtStart retries define. It waits one TTL for a store that answers no read, and longer for the creation of the set.
func (b *backend) defineAtStart(ctx context.Context, want set) error {
	var stored set
	err := b.retryAtStart(ctx, func(ctx context.Context) (err error) {
		stored, err = b.readSet(ctx, want.name)
		return err
	})
	if err != nil || stored == want {
		return err
	}
	contention := &retry.Contention{Max: b.cfg.Timing.TTL}
	return b.retryFor(ctx, creationTTLs*b.cfg.Timing.TTL, func(ctx context.Context) error { return b.define(ctx, want, contention) })
}

// retryAtStart retries a start-up step for up to a TTL, unless its error is permanent. The limit grows with the request timeout.
func (b *backend) retryAtStart(ctx context.Context, step func(context.Context) error) error {
	return b.retryFor(ctx, b.cfg.Timing.TTL, step)
}

func (b *backend) retryFor(ctx context.Context, limit time.Duration, step func(context.Context) error) error {
	began := time.Now()
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	temporary := func(err error) bool {
		growth := b.timeout.Next() / b.cfg.Timing.RequestTimeout
		return time.Since(began) < growth*limit && !errors.Is(err, ownership.ErrInvalid) && !errors.Is(err, fs.ErrPermission)
	}
	return retry.While(ctx, backoff, temporary, func() error {
		request, cancel := b.request(ctx)
		defer cancel()
		return step(request)
	})
}
