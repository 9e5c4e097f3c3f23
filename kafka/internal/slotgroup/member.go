// Package slotgroup implements the slot mode of package kafka: a consumer group assigns slots, and a member claims the
// resources of its slots in the claims log.
//
// Four rules keep that exclusive:
//
//  1. A member works only until its session's safe deadline.
//  2. A claim becomes a Held tenure only after a proof of membership that was sent after the claim was read back.
//  3. A member rejoins without a slot only when the slot's work has ended or that deadline has passed.
//  4. A commit carries the generation of the last assignment, and never the client's live generation.
//
// # Claim
//
// A member appends its claims, and reads them back to learn their leader epoch. It then proves its membership, and the
// tenures become Held. If the outcome of an append is unknown, the member claims again. A late duplicate never becomes
// Held.
//
// With Slots, each name has its own claim and token. The names in one slot share its transactional id and take turns with
// it, so the slot's next owner fences them all at once.
//
// # Renewal
//
// A renewal is a Heartbeat and then an OffsetCommit on the claims topic; package membership says why it needs both. Two
// times bound the deadline: the renewal's send time plus the session timeout, and the last answer from a stable group
// plus the rebalance timeout. The deadline is the earlier of them, less the margin.
//
// The TTL must be at least 4/3 of the brokers' own session timeout. Otherwise one frozen broker ends every tenure.
//
// # Generations
//
// Renewals use the live generation, so the slots that a member keeps survive a rebalance.
//
// Transactions cannot do that, because Kafka checks only that the sender is a member, and not what it owns. They use a
// generation that was captured in a rebalance callback, after SyncGroup. A generation of a new member id is never used
// for an older tenure.
//
// A revoked slot commits with the new generation while it drains. That is safe because the slot is unassigned in that
// generation, and the next one cannot start until the member rejoins or is evicted.
//
// # Moving a slot
//
// Returning from kgo's callback for an assignment or a group error permits the transfer. So the callback follows rule 3.
//
// To revoke a tenure, an operator appends a versioned record that names its token. The owner ends that tenure and yields
// the slot in its next JoinGroup, and the assignor gives it to another member. No member is removed from the group.
//
// For the cases in which the group could move a slot too early, see join.go (an evicted member), rebalance.go (a missed
// generation) and assignment.go (a KIP-848 consumer).
package slotgroup

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/adapter/waitline"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/probation"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
)

// A Role lets a Worker or a shard set take part in the life of each grant. All fields are optional.
type Role struct {
	// ClaimAll claims every assigned slot, and claims it again after a loss, until the user releases it.
	// Otherwise a resource is claimed only while a caller waits for it.
	ClaimAll bool
	// Matched replaces the topics of the Mapping. It returns the partition count of each topic that matches a pattern now. It must not
	// block or call the Member.
	Matched func() map[string]int32
	// BeforeJoin runs once the claims log has been read. Its error fails the start.
	BeforeJoin func(ctx context.Context, log *claimlog.Log) error
	// Prepare runs after a claim is read back and before its tenure can become Held.
	// Errors go to OnTrouble and are retried for as long as the claim is valid. It runs for all grants at once.
	Prepare func(ctx context.Context, g *Grant) error
	// Held receives each grant when it first becomes Held, and must release it. It must not block.
	Held func(g *Grant)
	// Proven receives the coordinator of each successful proof, before the proof confirms a tenure. It must not block.
	Proven func(coordinator int32)
	// Hint receives the hints in the claims log. It must not block or call the Member.
	Hint func(scope, key string)
	// Degraded reports whether some of the group's work does not run. That can end a probation.
	Degraded func() bool

	// Health moves the slots whose work fails. It knows a slot by [Grant.Number]. Its methods call nothing, so they may run
	// under Member.mu.
	Health *supervise.Supervisor
	// MinTrial is as in quarantine.Config.
	MinTrial time.Duration
	// Protocol replaces the name of the assignor.
	Protocol string
	// SameState reports whether a member with that Protocol and those topics uses this process's changelog.
	SameState func(protocol string, topics []string) bool
	// Joined are further topics, whose partition N goes to the owner of slot N. They need a Protocol.
	Joined []string
	// Shards makes the process a member of a shard set, which spends requests on quick moves.
	Shards bool
	// Address is where the member takes requests.
	Address string
}

// Member is one process. It is safe for concurrent use.
type Member struct {
	*mode.Base
	cfg         mode.Config
	timing      ownership.Timing
	clock       clock.Clock
	owner       ownership.Owner
	tenureHooks ownership.Hooks
	backend     storewatch.Backend
	mapping     slotname.Mapping
	numbers     numbering
	role        Role

	cl             *kgo.Client // The group member.
	renewals       *membership.Renewer
	stopClient     context.CancelCauseFunc
	clientStopped  chan struct{} // Closed once cl can no longer rejoin.
	stopHeartbeats context.CancelFunc
	heartbeatsDone chan struct{}
	stopQuarantine func(context.Context)

	lines *waitline.Lines

	heartbeatNow, reconcileNow wake.Signal
	membersChanged             wake.Signal
	rebalanceBegan             wake.Signal
	reportsChanged             wake.Signal
	statusQueue                *claimlog.AppendQueue[claimlog.Record]
	onProbation                atomic.Bool
	probationDone              chan struct{}

	// confirmMu keeps an older proof from confirming a tenure that is just being made Suspect. Take it before
	// mu. Hooks run under it.
	confirmMu sync.Mutex

	// mu guards the fields below. Never call a driver, hook or callback under it.
	mu           sync.Mutex
	session      session
	shards       shardState
	slots        map[string]*slot
	yielding     map[string]yieldState // By slot name.
	assignments  uint64
	subscribers  int      // Running Tenures loops.
	offered      []*Grant // Available grants for those loops.
	offerChanged wake.Broadcast
	watchers     mode.Watchers   // By slot name.
	minToken     ownership.Token // The log's raised base. Lower tokens are obsolete.
	log          *claimlog.Log   // Nil while it is being reopened.
	logErr       error           // Why log is nil.
	probation    *probation.Probation
	topicID      [16]byte // The claims topic's id.
}

// New returns a Member that needs a call of Start.
func New(base *mode.Base, mapping slotname.Mapping, role Role) *Member {
	cfg := base.Config()
	m := &Member{
		Base:           base,
		cfg:            cfg,
		timing:         cfg.Timing,
		clock:          cfg.Clock,
		owner:          cfg.Owner,
		mapping:        mapping,
		numbers:        slices.Sorted(slices.Values(mapping.Topics)),
		role:           role,
		clientStopped:  make(chan struct{}),
		heartbeatsDone: make(chan struct{}),
		heartbeatNow:   wake.NewSignal(),
		reconcileNow:   wake.NewSignal(),
		membersChanged: wake.NewSignal(),
		rebalanceBegan: wake.NewSignal(),
		reportsChanged: wake.NewSignal(),
		statusQueue:    claimlog.NewAppendQueue[claimlog.Record](),
		probationDone:  make(chan struct{}),
		slots:          map[string]*slot{},
		yielding:       map[string]yieldState{},
		watchers:       mode.Watchers{},
	}
	m.backend = storewatch.Backend{Publish: failingleader.Publisher(claimlog.CurrentHints(m.Log)), Assigned: true, Background: m.Unfinished()}
	m.tenureHooks = tenureHooks(cfg.Hooks)
	m.lines = waitline.New(waitline.Config{Acquire: m.acquireForLine, Explain: m.gaveUp, Closing: m.Closing()})
	return m
}

// Start reads the claims log and begins to join the group. The Role's functions can run before it returns.
func (m *Member) Start(ctx context.Context) error {
	if err := m.connect(ctx); err != nil {
		m.Cancel()
		if m.cl != nil {
			m.stopClient(ownership.ErrClosed)
			m.cl.Close()
		}
		m.disconnect()
		return err
	}
	m.stopQuarantine = m.startQuarantine()
	proofs, stop := context.WithCancel(m.Background())
	m.stopHeartbeats = stop
	go func() {
		defer close(m.heartbeatsDone)
		m.heartbeatLoop(proofs)
	}()
	go func() {
		defer close(m.probationDone)
		m.probation.Run(m.Closing())
	}()
	m.Go(func() { m.reconcileLoop(m.Background()) })
	m.Go(func() { m.recoverLogLoop(m.Background()) })
	m.Go(func() { m.monitorGroup(m.Closing()) })
	m.Go(m.publishLoop)
	return nil
}

func (m *Member) connect(ctx context.Context) error {
	metadata, err := kclient.FrequentMetadata(m.cfg.Client)
	if err != nil {
		return err
	}
	m.renewals, err = m.NewRenewer()
	if err != nil {
		return err
	}
	m.cl, err = kclient.New(m.timing.RequestTimeout, m.cfg.Client, append(m.groupOptions(), metadata)...)
	if err != nil {
		return err
	}
	m.Go(func() { m.findCoordinator(m.cl) })
	m.Go(func() { m.findCoordinator(m.renewals.Client()) })
	log, err := m.cfg.OpenLog(ctx, 0, m.onLogRecord)
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.setLog(log)
	m.mu.Unlock()
	if m.role.BeforeJoin != nil {
		if err := m.role.BeforeJoin(ctx, log); err != nil {
			return err
		}
	}
	if err := m.beginProbation(ctx); err != nil {
		return err
	}
	if !m.onProbation.Load() {
		m.admit()
	}
	return nil
}

// findCoordinator connects to the coordinator while the claims log is being read. The join reports any failure.
func (m *Member) findCoordinator(cl *kgo.Client) {
	_, _ = cl.Request(m.Closing(), &kmsg.DescribeGroupsRequest{Groups: []string{m.cfg.Group}})
}

// ID returns the member id that the coordinator has assigned, or "" while the process is not in the group.
func (m *Member) ID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.session.member
}

// slotOf returns the slot of a resource, or "" if the name is invalid.
func (m *Member) slotOf(resource string) string {
	slot, _ := m.mapping.SlotOf(resource)
	return slot
}

func (m *Member) groupInfo(cl *kgo.Client) groupinfo.Client {
	return groupinfo.Client{Kgo: cl, Group: m.cfg.Group, Timeout: m.timing.RequestTimeout}
}
