package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Worker runs the partitions that its member is granted.
type Worker struct {
	cfg            Config
	base           *mode.Base
	member         *slotgroup.Member // set by Start, before any grant
	fence          *txn.Fence        // nil without transactions
	client         *txnclient.Client // reads and commits offsets
	fetcher        *fetch.Fetcher
	changelog      *changelog.Reader               // nil without state
	matches        atomic.Pointer[kclient.Matches] // nil without a pattern
	stateBudget    state.Budget
	runs           sync.WaitGroup
	attempts       atomic.Int32 // the partitions' attempts that have not returned
	health         *supervise.Supervisor
	limit          blame.Limit   // the limit on consecutive dead letters
	external       atomic.Bool   // Work stores its own offsets
	firstStartLock ctxutil.Mutex // keeps the partitions from all storing their topicAtFirstStart at once
	sampleLag      wake.Signal
	reachedEnds    reachedEnds
	background     sync.WaitGroup // its goroutines end when member begins to close

	mu         sync.Mutex
	partitions map[string]*Partition // the newest grant of each slot
}

// New returns a Worker that does nothing yet. The caller then calls Attach, Role and Start, in that order.
func New(cfg Config) *Worker {
	if cfg.NewTarget == nil {
		cfg.NewTarget = newGroupTarget
	}
	w := &Worker{
		cfg:            cfg,
		stateBudget:    state.Budget{Max: cfg.MaxStateBytes},
		limit:          blame.Limit{Group: cfg.Group, Config: "WorkerConfig", Field: "DeadLetterTopic", Enabled: cfg.DeadLetterTopic != "", Max: cfg.MaxConsecutiveRejections},
		partitions:     map[string]*Partition{},
		health:         supervise.New(supervise.Partitions, cfg.Timing),
		firstStartLock: make(ctxutil.Mutex, 1),
		sampleLag:      wake.NewSignal(),
	}
	w.external.Store(cfg.ExternalOffsets)
	return w
}

// Attach gives the Worker its connections.
func (w *Worker) Attach(c Connections) {
	w.base = c.Base
	w.client = c.Client
	w.fetcher = c.Fetcher
	w.fence = c.Fence
	w.changelog = c.Changelog
}

// Role returns what the Worker does as a member of its group. The caller adds the address and the assignor.
func (w *Worker) Role() slotgroup.Role {
	role := slotgroup.Role{
		ClaimAll:   true,
		BeforeJoin: w.storePattern,
		Joined:     w.cfg.Joined,
		Prepare:    w.prepare,
		Held:       w.runPartition,
		Proven:     w.fetcher.SetCoordinator,
		Hint:       w.onHint,
		Health:     w.health,
		MinTrial:   w.fetcher.MaxWait() + time.Second,
	}
	if w.cfg.Pattern != nil {
		role.Matched = w.matchedCounts
	}
	return role
}

// Start starts a member that has the Worker's Role, and the Worker's background goroutines.
func (w *Worker) Start(ctx context.Context, member *slotgroup.Member) error {
	w.member = member
	w.client.SetProof(member.ProveCoordinator)
	if err := member.Start(ctx); err != nil {
		return err
	}
	w.background.Go(func() { w.fetcher.Connect(member.Closing()) })
	w.background.Go(member.FollowHealth)
	w.background.Go(func() { w.watchLag(member.Closing()) })
	if w.cfg.Pattern != nil {
		w.background.Go(func() { w.followPattern(member.Closing()) })
	}
	return nil
}

// Wait waits for the Worker's goroutines, once the member and the connections are closed. It takes the error of the member's Close,
// and returns that of the Worker's. It does not wait for work that has outlived its tenure.
func (w *Worker) Wait(err error) error {
	w.background.Wait()
	if n := w.attempts.Load(); n > 0 && !errors.Is(err, ownership.ErrDraining) {
		err = errors.Join(err, fmt.Errorf("closing: %d calls of Work have not returned, although their tenures have ended: %w", n, ownership.ErrDraining))
	}
	if !errors.Is(err, ownership.ErrDraining) {
		w.runs.Wait()
	}
	return err
}

// partition returns the Partition of a grant, replacing that of the slot's previous grant.
func (w *Worker) partition(g *slotgroup.Grant) *Partition {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.partitions[g.Slot()]
	if p == nil || p.g != g {
		p = newPartition(w, g)
		w.partitions[g.Slot()] = p
	}
	return p
}

// Report calls OnTrouble. A hook that panics or exits must not end the fetcher or the retry loop.
func (w *Worker) Report(e ownership.TroubleEvent) {
	_ = usercode.Call(func() error {
		w.base.ReportTrouble(e)
		return nil
	})
}

// notify sends an event to each hook of a kind, even if one of them panics.
func notify[H ownership.Hook](w *Worker, send func(H)) {
	ownership.Each(w.cfg.Hooks, func(h H) {
		_ = usercode.Call(func() error {
			send(h)
			return nil
		})
	})
}
