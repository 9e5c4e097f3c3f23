package lockqueue

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// session is a group membership together with the log that its requests are in. It ends if either does.
type session struct {
	id     string
	member membership.Member
	log    *claimlog.Log

	// Guarded by Member.mu.
	tracker       membership.Tracker
	proven        time.Time        // Send time of the last successful proof.
	logChecked    time.Time        // Send time of the last successful check of the log.
	renewErr      error            // Why the last renewal failed.
	failures      kclient.Failures // Of the renewals since the last successful one.
	stuckSince    time.Time        // Since when proofs succeed while the session blocks others; see noteStuck.
	unprovenSince time.Time        // Since when renewals have failed although the log works, or zero.
	ended         error
}

// deadlines returns the safe deadline of the session's tenures, and the time at which they are lost. The last check of
// the log bounds them too, so that a tenure stops soon after its request was lost. The caller holds mu.
func (m *Member) deadlines(s *session) (safe, end time.Time) {
	d := s.tracker.Deadline()
	if fromLog := s.logChecked.Add(m.logCheckValidity()); fromLog.Before(d) {
		d = fromLog
	}
	return mode.Deadlines(m.timing, d)
}

// logCheckValidity is how long a check of the log keeps tenures Held. It exceeds the TTL, so that finding the claims
// topic's new leader after a broker failure does not make them Suspect.
func (m *Member) logCheckValidity() time.Duration { return m.timing.TTL * 4 / 3 }

// sessionLoop renews s and its successors until ctx ends.
func (m *Member) sessionLoop(ctx context.Context, s *session) {
	for s != nil {
		m.renewUntilEnd(ctx, s)
		if ctx.Err() != nil {
			return
		}
		s = m.nextSession(ctx, s.log)
	}
}

// nextSession retries until it has started a session. It returns nil if ctx ends first.
func (m *Member) nextSession(ctx context.Context, log *claimlog.Log) *session {
	failures := m.NewTrouble(m.cfg.Group, 0)
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: m.timing.RenewEvery}
	for {
		if wake.IsClosed(log.Done) {
			log = m.reopenLog(ctx, log)
		}
		if ctx.Err() != nil {
			return nil
		}
		s, err := m.openSession(ctx, log)
		if err == nil {
			m.startSession(s)
			failures.Note(nil)
			return s
		}
		m.setDown(err)
		failures.Note(err)
		_ = backoff.Wait(ctx) // The next iteration handles cancellation.
	}
}

// retryStartup repeats a step of Open for one TTL, which covers a new cluster without a coordinator and the
// replacement of a dead broker. The time counts from the first failure, because a slow first attempt leaves connections for the next.
func (m *Member) retryStartup(ctx context.Context, step func() error) error {
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	var failures kclient.Failures
	temporary := func(err error) bool { return !failsAgain(err) && failures.Since(time.Now()) <= m.timing.TTL }
	var refusal error // The last error that came from a broker. A timeout must not hide it.
	return retry.While(ctx, backoff, temporary, func() error {
		err := step()
		if !txnclient.MayStillApply(err) {
			refusal = err
		} else if refusal != nil && !failsAgain(err) {
			err = fmt.Errorf("%w; an earlier attempt failed with: %v", err, refusal)
		}
		return err
	})
}

// failsAgain reports whether a step of Open would fail in the same way at once.
func failsAgain(err error) bool {
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) {
		return false // The coordinator moved during the join, and the next attempt has a new group.
	}
	return claimlog.Permanent(err) || errors.Is(err, ownership.ErrInvalid) || errors.Is(err, errSlotsRunning)
}

// openSession joins a new group, proves the membership and records the session in the log. Each attempt uses a new
// id, because others may have proved that the group of a failed attempt is empty.
func (m *Member) openSession(ctx context.Context, log *claimlog.Log) (*session, error) {
	s := &session{
		id:      claimlog.NewID(),
		log:     log,
		tracker: membership.Tracker{SessionTimeout: m.timing.TTL, RebalanceTimeout: m.cfg.RebalanceTimeout},
	}
	s.member.Group = m.groups.Name(s.id)
	err := m.join(ctx, s)
	if err == nil {
		m.ListMember(membership.Member{Group: s.member.Group, ID: s.member.ID})
		err = m.record(ctx, s)
	}
	if err != nil {
		if s.member.ID != "" {
			_ = m.leave(ctx, s) // Otherwise it expires.
		}
		return nil, fmt.Errorf("opening a session: %w", kclient.WithACL(err, m.groups.acl("Read")))
	}
	return s, nil
}

func (m *Member) join(ctx context.Context, s *session) error {
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = protocolName
	protocol.Metadata = []byte(m.owner)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = s.member.Group
	join.SessionTimeoutMillis = int32(m.timing.TTL.Milliseconds())
	join.RebalanceTimeoutMillis = int32(m.cfg.RebalanceTimeout.Milliseconds())
	join.ProtocolType = kafkaname.SessionProtocol
	join.Protocols = append(join.Protocols, protocol)

	quick, cancel := context.WithTimeout(ctx, kclient.StepTimeout(m.timing.RequestTimeout))
	defer cancel()
	joined, err := join.RequestWith(quick, m.renewals.Client())
	if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
		// The coordinator answers this request after group.initial.rebalance.delay.ms, by default 3 s.
		slow, cancel := context.WithTimeout(ctx, m.cfg.RebalanceTimeout)
		defer cancel()
		join.MemberID = joined.MemberID
		joined, err = join.RequestWith(slow, m.renewals.Client())
		if err != nil && slow.Err() != nil {
			err = fmt.Errorf("%w; allow more time than the brokers' group.initial.rebalance.delay.ms, by default 3 s", err)
		}
	}
	if err == nil {
		err = kerr.ErrorForCode(joined.ErrorCode)
	}
	if mayBeGroupLimit(err) {
		return fmt.Errorf("%w; each process needs a group of its own, so if the cluster limits their number, delete unused groups "+
			"and grant the ACL %s, or set Config.Slots, which needs one group", err, m.groups.acl("Delete"))
	}
	if err != nil {
		return err
	}
	s.member.ID = joined.MemberID
	s.member.Generation = joined.Generation

	assignment := kmsg.NewSyncGroupRequestGroupAssignment()
	assignment.MemberID = s.member.ID
	assignment.MemberAssignment = []byte{}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group = s.member.Group
	sync.MemberID = s.member.ID
	sync.Generation = s.member.Generation
	sync.ProtocolType = kmsg.StringPtr(kafkaname.SessionProtocol)
	sync.Protocol = kmsg.StringPtr(protocolName)
	sync.GroupAssignment = append(sync.GroupAssignment, assignment)
	ctx, cancel = context.WithTimeout(ctx, kclient.StepTimeout(m.timing.RequestTimeout))
	defer cancel()
	synced, err := sync.RequestWith(ctx, m.renewals.Client())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

// mayBeGroupLimit is a guess, because the protocol has no error code for a limit on groups.
func mayBeGroupLimit(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.GroupMaxSizeReached) || errors.Is(err, kerr.ThrottlingQuotaExceeded) ||
		errors.Is(err, kerr.InvalidRequest) || errors.Is(err, kerr.UnknownServerError)
}

// record makes the first renewal of a session that no other goroutine knows yet, and appends its record.
func (m *Member) record(ctx context.Context, s *session) error {
	var err error
	m.renew(ctx, s, func(r renewal) membership.Step {
		_, err = s.apply(r)
		return membership.Step{Renewed: err == nil, Pause: membership.RetryDelay(m.timing, 0)}
	})
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(m.timing.RequestTimeout))
	defer cancel()
	return s.log.Publish(ctx, claimlog.Record{Kind: claimlog.KindSession, Session: s.id, Owner: m.owner})
}

// startSession lets callers use s.
func (m *Member) startSession(s *session) {
	m.mu.Lock()
	m.session = s
	m.down = nil
	m.wakeAll()
	m.mu.Unlock()
	m.ReportSession(ownership.SessionEvent{Session: s.member.Group, Open: true})
}

// endSession ends the tenures of s and makes its waiters queue again. It does not leave the group, because work may
// run until its safe deadline. The session expires after that.
func (m *Member) endSession(s *session, cause error) {
	m.mu.Lock()
	if s.ended != nil {
		m.mu.Unlock()
		return
	}
	s.ended = cause
	m.session = nil
	m.down = cause
	lost := m.invalidate(cause, func(r *Request) bool { return r.session == s })
	m.wakeAll()
	m.mu.Unlock()
	lose(lost, cause)
	m.ReportSession(ownership.SessionEvent{Session: s.member.Group, Cause: cause})
}

// closeSession removes the record and the group of a session whose work has ended. Once the group is empty, other
// processes remove whatever this one could not.
func (m *Member) closeSession(ctx context.Context, s *session) error {
	if !m.removals.Pending() {
		remove, cancel := m.Timeout().Request(ctx)
		_ = s.log.Remove(remove, []string{claimlog.SessionKey(s.id)})
		cancel()
	}
	return m.leave(ctx, s)
}

func (m *Member) leave(ctx context.Context, s *session) error {
	ctx, cancel := m.Timeout().Requests(ctx, 3)
	defer cancel()
	if _, err := membership.Leave(ctx, m.renewals.Client(), s.member.Group, s.member.ID); err != nil {
		return fmt.Errorf("leaving group %s, whose session then expires: %w: %w", s.member.Group, ownership.ErrUnknown, kclient.WithRemedy(err))
	}
	m.deleteGroup(ctx, s.id, s.log)
	return nil
}

// offsetIn returns the offset that proofs commit.
func (m *Member) offsetIn(log *claimlog.Log) membership.Offset {
	at := membership.Offset{Topic: m.cfg.ClaimsTopic, Offset: log.Position()}
	_, _ = hex.Decode(at.TopicID[:], []byte(log.TopicID))
	return at
}

func (m *Member) setDown(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.down = cause
}
