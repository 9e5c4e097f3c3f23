package slotgroup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/adapter/readyprobe"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
)

// The coordinator refuses a process whose assignor the members lack, and kgo asks again several times a second. A rolling update
// stops those members only when that process is ready. So these rules decide the readiness of a refused process:
//
//  1. It is ready only if every member shares a topic or the changelog with it. Any other member belongs to another service, which
//     the update will not stop.
//  2. Each refusal counts for one TTL, so a process that loses the coordinator becomes unready.
//  3. Like a member, it is unready while it cannot read the claims log.

// The reasons that a readiness probe shows.
var (
	errNotAdmitted   = errors.New("the group has not admitted this process; its log says why")
	errLogUnreadable = errors.New("the claims log cannot be read")
)

// protocolPrefix begins each Role.Protocol.
const protocolPrefix = "tenure/"

// exclusion is the coordinator's refusal of this process's assignor.
type exclusion struct {
	reason    string
	successor bool      // Rule 1 holds.
	described time.Time // Zero until the coordinator has shown the members' subscriptions.
}

func (e exclusion) Error() string {
	return fmt.Sprintf("not in the group (%s): %s", kerr.InconsistentGroupProtocol.Message, e.reason)
}

func (exclusion) Unwrap() error { return kerr.InconsistentGroupProtocol }

// excluded applies the rules to one refusal, and explains it.
func (m *Member) excluded() error {
	m.mu.Lock()
	e, _ := errors.AsType[exclusion](m.session.joinFailure.err)
	m.session.excluded = true
	m.mu.Unlock()
	refused := time.Now()
	if refused.Sub(e.described) >= m.timing.RenewEvery {
		e = m.describeExclusion(e)
	}
	condition := readyprobe.Condition{Reason: errNotAdmitted}
	if e.successor {
		condition.ReadyUntil = refused.Add(m.timing.TTL)
	}
	m.setReadiness(condition)
	return e
}

// setReadiness applies rule 3.
func (m *Member) setReadiness(condition readyprobe.Condition) {
	if _, err := m.Log(); err != nil {
		condition = readyprobe.Condition{Reason: errLogUnreadable}
	}
	readyprobe.Set(m.cfg.Probes, m.owner, condition)
}

// describeExclusion keeps the last result during a rebalance, in which the coordinator shows no subscriptions.
func (m *Member) describeExclusion(last exclusion) exclusion {
	ctx, cancel := m.Timeout().Request(m.Closing())
	defer cancel()
	group, err := m.groupInfo(m.cl).Describe(ctx)
	switch {
	case group.Stable && len(group.Members) > 0:
		return m.exclusionBy(group)
	case group.Converted:
		return exclusion{reason: group.ConversionError().Error(), described: time.Now()}
	case !last.described.IsZero():
		return last
	case err != nil:
		return exclusion{reason: "its members have other settings: " + err.Error()}
	}
	return exclusion{reason: "its members have other settings, which the coordinator shows after their rebalance"}
}

func (m *Member) exclusionBy(group groupinfo.Description) exclusion {
	topics := slices.Concat(m.topics(), m.role.Joined)
	slices.Sort(topics)
	unrelated := group.MemberNames(func(other groupinfo.Member) bool {
		sharesTopic := slices.ContainsFunc(other.Topics, func(topic string) bool { return slices.Contains(topics, topic) })
		sharesState := m.role.SameState != nil && m.role.SameState(group.Protocol, other.Topics)
		return !sharesTopic && !sharesState
	})
	if len(unrelated) > 0 {
		reason := fmt.Sprintf("%s shares no topic with this process, so it counts as another service, and this process stays unready; %s", unrelated[0], sinkctl.SharedGroupRemedy)
		return exclusion{reason: reason, described: time.Now()}
	}
	reason := fmt.Sprintf("this process waits until the %s; %s", m.endOfWait(group, topics), sinkctl.SharedGroupRemedy)
	return exclusion{reason: reason, successor: true, described: time.Now()}
}

// endOfWait names the members by the setting that excludes this process, and says what they must do.
func (m *Member) endOfWait(group groupinfo.Description, topics []string) string {
	const leave = " have left, as they do in a rolling update"
	aligned := strings.HasPrefix(group.Protocol, protocolPrefix)
	switch {
	case !aligned && m.role.Protocol == "":
		// A new coordinator loads only the chosen assignor. It learns the members' other assignors in the next rebalance.
		return fmt.Sprintf("consumers with the assignor %.60q have left or also offer cooperative-sticky "+
			"(partition.assignment.strategy in Java); if they already offer it, restart one of them", group.Protocol)
	case !aligned:
		return "members without StateTopic and CoPartitioned" + leave
	case m.role.Protocol == "":
		return "members with StateTopic or CoPartitioned" + leave
	}
	for _, other := range group.Members { // Their protocol implies that all have the same topics.
		if !slices.Equal(other.Topics, topics) {
			return fmt.Sprintf("members with other Topics (%.200s)", strings.Join(other.Topics, ", ")) + leave
		}
	}
	return "members whose use of OnTimer or whose StateTopic differs" + leave
}
