package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Observer implements [ownership.Observer]. It needs only SELECT on the ownership tables, and accepts any session. It reads as
// Holder does on the result of [New], so Holder is linearizable. A crashed owner is reported until its session expires. For shard
// sets, use shard.NewRouter.
//
// Under LOCAL_SERIAL, the session must have been configured for that DataCenter. Otherwise the observer reads only at LOCAL_QUORUM,
// and its results can be stale.
type Observer struct {
	client  *cqlclient.Client
	store   *leasestore.Store
	rows    lease.Store      // is store, or its quorumStore
	reader  *lease.Ownership // It never claims, so it opens no session.
	timeout time.Duration
	skew    time.Duration
	closing context.Context
	stop    context.CancelCauseFunc

	observerAccess
}

var (
	_ ownership.Observer     = (*Observer)(nil)
	_ ownership.WaiterLister = (*Observer)(nil)
)

// NewObserver returns an observer of cfg.Keyspace. It uses the stored Buckets and needs no Owner. Serial and
// DataCenter must match the stored values. Call Close before closing the session.
func NewObserver(ctx context.Context, session *gocql.Session, cfg Config) (*Observer, error) {
	cfg = cfg.withDefaults()
	stored, err := storedConfig(ctx, session, cfg)
	if err != nil {
		return nil, fmt.Errorf("cassandra.NewObserver: %w", err)
	}
	cfg.Buckets, cfg.Owner = stored.Buckets, "observer"
	a := newAdmin(session, cfg)
	store, err := a.inspectedStore(ctx)
	if err != nil {
		return nil, fmt.Errorf("cassandra.NewObserver: %w", err)
	}
	o := &Observer{client: a.Client, store: store, rows: store, timeout: cfg.Timing.RequestTimeout, skew: cfg.Timing.Skew}
	access.Of(&o.observerAccess).o = o
	var r Report
	if a.checkDataCenter(&r); r.Err() != nil {
		o.rows = quorumStore{store}
	}
	o.reader, err = lease.New(cfg.leaseConfig(o.rows))
	if err := errors.Join(errors.Unwrap(err), stored.sharedSettings().compare(cfg)); err != nil {
		return nil, fmt.Errorf("cassandra.NewObserver: %w", err)
	}
	o.closing, o.stop = context.WithCancelCause(context.Background())
	return o, nil
}

// quorumStore replaces serial reads with quorum reads. A serial read takes part in Paxos, which no other data centre may do under
// LOCAL_SERIAL.
type quorumStore struct{ *leasestore.Store }

func (s quorumStore) Grants(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	return s.Peek(ctx, bucket, resources)
}

func (s quorumStore) Session(ctx context.Context, id lease.ID) (lease.Session, error) {
	return s.PeekSession(ctx, id)
}

// Holder implements [ownership.Observer]. If a node fails, it tries others.
func (o *Observer) Holder(ctx context.Context, resource string) (holder ownership.Holder, _ error) {
	if ctx == nil {
		return holder, fmt.Errorf("reading the holder of %s: %w", resource, ctxutil.ErrNil)
	}
	err := cqlclient.Retry(ctx, func(ctx context.Context) (err error) {
		holder, err = o.reader.Holder(ctx, resource)
		return err
	})
	return holder, err
}

// Watch implements [ownership.Observer]. It polls every Config.PollEvery.
func (o *Observer) Watch(ctx context.Context, resource string) iter.Seq2[ownership.Holder, error] {
	return o.reader.Watch(ctx, resource)
}

// Waiters implements [ownership.WaiterLister]. It needs SELECT on tenure_hints, and the list is empty in a keyspace
// without that table.
func (o *Observer) Waiters(ctx context.Context, resource string) ([]ownership.Waiter, error) {
	return o.reader.Waiters(ctx, resource)
}

// retriedJobs repeats a failed read, as the Observer's scans do.
type retriedJobs struct {
	*leasestore.Store
	client  *cqlclient.Client
	timeout time.Duration
}

func (s retriedJobs) LoadJob(ctx context.Context, name string) (entry jobstore.Entry, _ error) {
	err := s.client.RetryPaced(ctx, s.timeout, func(ctx context.Context) (err error) {
		entry, err = s.Store.LoadJob(ctx, name)
		return err
	})
	return entry, err
}

// Close implements [ownership.Observer].
func (o *Observer) Close(ctx context.Context) error {
	if o == nil {
		return nil
	}
	o.stop(ownership.ErrClosed)
	return o.reader.Close(ctx)
}

// livenessCacheTTL is how long List reuses the state of a session.
const livenessCacheTTL = time.Second

// List implements [ownership.Observer]. It scans the whole table, which has a row for each name that was ever locked,
// whatever the prefix. Holder reads one row.
func (o *Observer) List(ctx context.Context, prefix string) iter.Seq2[ownership.Holder, error] {
	return scanSequence(ctx, o, "listing holders", func(ctx context.Context, emit func(ownership.Holder) error) error {
		return o.listPages(ctx, prefix, func(holders []ownership.Holder, _ map[string]time.Time) error {
			for _, h := range holders {
				if err := emit(h); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// listPages visits the holders of each page of rows together, with the starts of their tenures by resource. A page can have none.
func (o *Observer) listPages(ctx context.Context, prefix string, visit func([]ownership.Holder, map[string]time.Time) error) error {
	var sessions map[lease.ID]lease.Session
	var cached time.Time
	return o.store.ScanGrantPages(ctx, o.timeout, func(page []leasestore.ScannedGrant) error {
		page = slices.DeleteFunc(page, func(g leasestore.ScannedGrant) bool { return !strings.HasPrefix(g.Resource, prefix) })
		if time.Since(cached) > livenessCacheTTL {
			sessions, cached = map[lease.ID]lease.Session{}, time.Now()
		}
		if err := o.addSessions(ctx, sessions, page); err != nil {
			return err
		}
		var holders []ownership.Holder
		since := map[string]time.Time{}
		for _, g := range page {
			h := o.holderOf(g, sessions[g.Session])
			if !sessions[g.Session].Alive() && !h.Revoked {
				continue
			}
			holders = append(holders, h)
			since[g.Resource] = g.Since
		}
		return visit(holders, since)
	})
}

// maxSessionReads limits the concurrent reads of List. One at a time, they would cost a round trip for each process that holds a lock,
// or has crashed with one.
const maxSessionReads = 32

// addSessions reads the sessions of grants that sessions lacks.
func (o *Observer) addSessions(ctx context.Context, sessions map[lease.ID]lease.Session, grants []leasestore.ScannedGrant) error {
	missing := map[lease.ID]bool{}
	for _, g := range grants {
		if _, known := sessions[g.Session]; !known {
			missing[g.Session] = true
		}
	}
	for ids := range slices.Chunk(slices.Collect(maps.Keys(missing)), maxSessionReads) {
		found := make([]lease.Session, len(ids))
		errs := make([]error, len(ids))
		var reads sync.WaitGroup
		for i, id := range ids {
			reads.Go(func() { found[i], errs[i] = o.readSession(ctx, id) })
		}
		reads.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		for i, id := range ids {
			sessions[id] = found[i]
		}
	}
	return nil
}

// readSession confirms an expiry as Holder does, because a quorum read misses a renewal that is accepted but not committed.
func (o *Observer) readSession(ctx context.Context, id lease.ID) (session lease.Session, _ error) {
	read := func(at func(context.Context, lease.ID) (lease.Session, error)) error {
		return o.client.RetryPaced(ctx, o.timeout, func(ctx context.Context) (err error) {
			session, err = at(ctx, id)
			return err
		})
	}
	err := read(o.rows.PeekSession)
	if err == nil && !session.Found && !session.Dead {
		err = read(o.rows.Session)
	}
	return session, err
}

func (o *Observer) holderOf(g leasestore.ScannedGrant, session lease.Session) ownership.Holder {
	h := ownership.Holder{Resource: g.Resource, Owner: ownership.ParseOwner(g.Owner), Token: g.Token, Fence: max(g.Fence, g.Token)}
	if left := session.WaitLeft(o.skew); left > 0 {
		h.Revoked = true
		h.RevokedUntil = time.Now().Add(left)
	}
	return h
}

// Members implements [ownership.Observer]. A standby that has never claimed anything may have no session.
func (o *Observer) Members(ctx context.Context) iter.Seq2[ownership.Member, error] {
	return scanSequence(ctx, o, "listing members", func(ctx context.Context, emit func(ownership.Member) error) error {
		return o.store.ScanSessions(ctx, o.timeout, func(s lease.Session) error {
			return emit(ownership.Member{Owner: ownership.ParseOwner(s.Owner), Session: s.ID.String()})
		})
	})
}

var errScanStopped = errors.New("the caller stopped the scan")

// scanSequence turns a scan into a sequence that Close cancels.
func scanSequence[T any](ctx context.Context, o *Observer, op string, scan func(context.Context, func(T) error) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := joinContextError(ctx, context.Cause(o.closing))
		if err == nil {
			ctx, stop := ctxutil.CancelWith(ctx, o.closing)
			defer stop()
			err = scan(ctx, func(v T) error {
				if !yield(v, nil) {
					return errScanStopped
				}
				return context.Cause(ctx)
			})
		}
		if err != nil && err != errScanStopped {
			var none T
			yield(none, fmt.Errorf("%s: %w", op, err))
		}
	}
}
