// Package lockqueue implements the queue mode of package kafka: the claims log is the queue of every name.
//
// Acquire appends a request, a release appends its tombstone, and the earliest remaining request holds the name.
// Five rules keep that exclusive:
//
//  1. A process works only until its session's safe deadline.
//  2. It removes its own request only when the work has ended or that deadline has passed.
//  3. It removes another process's request only after a replicated write has proved that the session is over.
//  4. A request counts only if the reader saw every record between its sending and its position.
//  5. No request is sent until the log stops processes with slots, and their group was empty after that.
//
// The key of a request is never used again, so compaction does not change who holds a name. The token is the request's
// position. A handover is one append and one fetch. It needs no extra renewal, because nobody removes the request of a
// live session.
//
// # Sessions
//
// Each session is the only member of its own group (see groups.go), and a record in the log names it. A renewal is a
// proof of membership, and a check that the reader has reached the end of the log. A check is valid for 4/3 of a TTL, so
// a holder stops within that time if its request is lost.
//
// A process gives up its session if its proofs succeed for a TTL while it cannot read the log, or cannot remove a request
// that others wait behind.
//
// # Ended sessions
//
// Sixteen times per TTL, a process describes the groups of the sessions that it waits behind, and of the session whose id
// follows its own. A deposed coordinator answers that request from memory, so the answer proves nothing.
//
// The process therefore confirms the end of a session with an OffsetCommit that has no member id. Only an empty group
// accepts such a commit, and the coordinator must replicate it. The process then appends tombstones for the session's
// records, and deletes its group.
//
// # Unknown appends
//
// A process never sends a request again under the same key. It removes any request of its own that it reads and no longer
// wants.
//
// If the log has a request twice, the request keeps the place of the first copy. Compaction keeps the later copy. So a
// process that starts after the compaction can show the wrong holder until the next release. Its own requests still come
// after both copies.
//
// Compaction can also overtake a reader, which then sees a gap in the offsets. A request that was read after a new gap is
// made again. The reader also reads the log up to the gap once more, and drops the requests that are gone. See
// compaction.go in package claimlog.
package lockqueue

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/adapter/waitline"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
)

// Limits, over all processes of a group.
const (
	MaxWaiters = 10_000  // Behind the holder of one name.
	MaxNames   = 100_000 // Held at once.
)

// maxAppends limits the requests in flight, so that a burst of calls does not time out in the producer's buffer.
const maxAppends = 1024

// Member is one process. It is safe for concurrent use.
type Member struct {
	*mode.Base
	cfg      mode.Config
	timing   ownership.Timing
	clock    clock.Clock
	owner    string              // As in the log.
	cl       *kgo.Client         // For the groups of other sessions.
	renewals *membership.Renewer // For the process's own session.
	groups   *Groups

	backend storewatch.Backend
	lines   *waitline.Lines

	stopSessions context.CancelFunc
	sessionsDone chan struct{}

	renewNow   wake.Signal
	monitorNow wake.Signal
	appends    chan struct{}                 // Semaphore for maxAppends.
	removals   *claimlog.AppendQueue[string] // The keys that need a tombstone.

	deleteDenied atomic.Bool // A missing ACL Delete was reported.

	// confirmMu keeps an older renewal from confirming a tenure that is just being made Suspect. Take it before mu.
	confirmMu sync.Mutex

	// mu guards the fields below, and those of sessions and requests. Never call a driver or a hook under it.
	mu       sync.Mutex
	log      *claimlog.Log                  // Nil while it is being reopened.
	session  *session                       // Nil between sessions.
	down     error                          // Why log or session is nil.
	notReady error                          // Why the log is not in the queue mode yet.
	requests map[string]*Request            // By attempt: the requests that this process still wants.
	waiting  map[*Request]bool              // Those without a tenure.
	granted  map[*ownership.Tenure]*Request // Those with one.
	changed  wake.Broadcast                 // For a change of session, log or mode.
	watchers mode.Watchers                  // By resource.
}

// Open reads the log and opens a session. If the group still has members with slots, it succeeds, and the queue mode
// starts when they have left.
func Open(ctx context.Context, base *mode.Base) (*Member, error) {
	cfg := base.Config()
	m := &Member{
		Base:         base,
		cfg:          cfg,
		timing:       cfg.Timing,
		clock:        cfg.Clock,
		owner:        cfg.Owner.String(),
		sessionsDone: make(chan struct{}),
		renewNow:     wake.NewSignal(),
		monitorNow:   wake.NewSignal(),
		appends:      make(chan struct{}, maxAppends),
		removals:     claimlog.NewAppendQueue[string](),
		requests:     map[string]*Request{},
		waiting:      map[*Request]bool{},
		granted:      map[*ownership.Tenure]*Request{},
		watchers:     mode.Watchers{},
	}
	m.backend = storewatch.Backend{Publish: failingleader.Publisher(claimlog.CurrentHints(m.Log)), Background: m.Unfinished()}
	m.lines = waitline.New(waitline.Config{Acquire: m.acquire, Explain: m.gaveUp, Parallel: true, Closing: m.Closing()})
	first, err := m.connect(ctx)
	if err != nil {
		m.Cancel()
		m.disconnect()
		return nil, err
	}
	sessions, stop := context.WithCancel(m.Background())
	m.stopSessions = stop
	m.Go(m.removeLoop)
	m.startSession(first)
	go func() {
		defer close(m.sessionsDone)
		m.sessionLoop(sessions, first)
	}()
	m.Go(func() { m.monitorLoop(m.Closing()) })
	return m, nil
}

func (m *Member) connect(ctx context.Context) (*session, error) {
	var err error
	m.renewals, err = m.NewRenewer()
	if err != nil {
		return nil, err
	}
	m.cl, err = kclient.New(m.timing.RequestTimeout, m.cfg.Client, append(kclient.OutageOptions(), kgo.WithContext(m.Background()), kclient.Main())...)
	if err != nil {
		return nil, err
	}
	m.groups = NewGroups(m.cl, m.cfg.Group)
	log, err := m.cfg.OpenLog(ctx, 0, m.onChange)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	m.log = log
	m.mu.Unlock()

	var s *session
	err = m.retryStartup(ctx, func() (err error) {
		s, err = m.openSession(ctx, log)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = m.retryStartup(ctx, func() error { return m.startQueueMode(ctx, log) })
	if err != nil && !errors.Is(err, errSlotsRunning) {
		_ = m.closeSession(ctx, s) // Otherwise it expires.
		return nil, err
	}
	return s, nil
}

// ID returns the member id of the current session, or "".
func (m *Member) ID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.session == nil {
		return ""
	}
	return m.session.member.ID
}
