package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/ownership"
)

// cache has the last value of each key before the offset next.
type cache struct {
	identity identity
	next     atomic.Int64
	failing  atomic.Bool // The last fetches have failed, so waiting for them is not progress.

	reading ctxutil.Mutex
	values  map[string]entry
}

// entry is the last record of a resource.
type entry struct {
	value   string
	cluster string // On which it was written, or "" if that is unknown.
}

var errChanged = errors.New("the checkpoints topic was recreated or has lost records, and is read again")

// Read returns the last checkpoint of the caller's resource. commit writes a record after all of the caller's earlier writes.
func (t *Topic) Read(ctx context.Context, caller Caller, commit func(*kgo.Record) error) (checkpoint string, found bool, _ error) {
	err := caller.retry(ctx, func() error {
		c, err := t.open(ctx)
		if err != nil {
			return err
		}
		last, err := t.readOnce(ctx, c, caller, commit)
		if errors.Is(err, errChanged) || mayBeDeleted(err) {
			t.current.CompareAndSwap(c, nil)
			return errChanged
		}
		if found = last.value != ""; found {
			checkpoint, err = t.decode(last.value)
		}
		if last.cluster != "" && last.cluster != c.identity.cluster {
			hookutil.Report(caller.Hooks, caller.trouble(ownership.TroubleConfig, 1, mirroredWarning(last.cluster)))
		}
		return err
	})
	return checkpoint, found, err
}

func mirroredWarning(cluster string) error {
	return fmt.Errorf("the checkpoint comes from another cluster, %.40q; a mirror copies it apart from its records, so unless the mirror had caught up, "+
		"continuing there skips or repeats records; compare the output with its source, and see \"Move to another Kafka cluster\" in docs/operations/recovery.md", cluster)
}

// readOnce returns the zero value if the caller has no record.
func (t *Topic) readOnce(ctx context.Context, c *cache, caller Caller, commit func(*kgo.Record) error) (entry, error) {
	cached := c.next.Load()
	end, err := changelog.Barrier(t.at, commit)
	if err != nil {
		return entry{}, writeError{err}
	}
	if end <= cached { // Rule 2.
		return entry{}, errChanged
	}
	value, err := t.readUpTo(ctx, c, caller, end)
	if err != nil {
		return entry{}, err
	}
	now, err := t.identify(ctx)
	if err != nil {
		return entry{}, err
	}
	if now != c.identity { // Rule 3.
		return entry{}, errChanged
	}
	return value, nil
}

// readUpTo lets one caller fetch at a time. The others then usually find their barriers read.
func (t *Topic) readUpTo(ctx context.Context, c *cache, caller Caller, end int64) (entry, error) {
	stop := caller.reportProgress(func() bool { return !c.failing.Load() })
	defer stop()
	if err := c.reading.Lock(ctx); err != nil {
		return entry{}, err
	}
	defer c.reading.Unlock()
	for {
		err := t.reader.Read(ctx, t.at, c.next.Load(), end, c.apply)
		if err == nil {
			return c.values[caller.Tenure.Resource()], nil
		}
		if ctx.Err() != nil {
			return entry{}, err
		}
		waiting := errors.Is(err, changelog.ErrOpenTransaction)
		c.failing.Store(!waiting)
		if !waiting {
			return entry{}, err
		}
		hookutil.Report(caller.Hooks, caller.trouble(ownership.TroubleWaiting, 1, err))
	}
}

func (c *cache) apply(records []*kgo.Record, next int64) error {
	for _, r := range records {
		c.values[string(r.Key)] = entry{string(r.Value), changelog.OriginOf(r).Cluster}
	}
	c.next.Store(next)
	c.failing.Store(false)
	return nil
}
