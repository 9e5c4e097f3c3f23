package lockqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

// Each session is the only member of a group of its own, and never rejoins it. In a shared group, one crashed member
// would stall every join until its session timeout, and a crashed group leader would stall every renewal.
const protocolName = "session/1"

// Groups reads and removes the groups of sessions. It is safe for concurrent use.
type Groups struct {
	prefix       string
	coordinators *kclient.Coordinators
}

// NewGroups returns the Groups of the processes that have group as their Config.Group.
func NewGroups(cl *kgo.Client, group string) *Groups {
	return &Groups{prefix: kafkaname.SessionPrefix(group), coordinators: kclient.NewCoordinators(cl, kclient.GroupCoordinator)}
}

// Name returns the name of a session's group.
func (g *Groups) Name(session string) string { return g.prefix + session }

func (g *Groups) acl(operation string) string {
	return operation + " on groups with the prefix " + g.prefix
}

// Liveness is what a coordinator says about a session. A deposed coordinator can be wrong either way.
type Liveness struct {
	Alive bool
	Host  string // The client's address.
}

// Describe returns the liveness of sessions by id. If there is an error, the result has only some of them.
func (g *Groups) Describe(ctx context.Context, sessions []string) (map[string]Liveness, error) {
	var firstErr error
	byNode := map[int32][]string{}
	for _, session := range sessions {
		node, err := g.coordinators.Find(ctx, g.Name(session))
		if err != nil {
			firstErr = err
			break
		}
		byNode[node] = append(byNode[node], g.Name(session))
	}

	// FindCoordinator, the handshake of a new connection and DescribeGroups are three round trips, which exceed one timeout on slow
	// brokers. So the last two get a timeout of their own.
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()

	// The requests run in parallel, so that a frozen coordinator hides only its own sessions.
	var mu sync.Mutex
	var requests sync.WaitGroup
	result := map[string]Liveness{}
	for _, names := range byNode {
		requests.Go(func() {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = names
			resp, err := req.RequestWith(ctx, g.coordinators.Of(names...))
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = g.collect(resp, result)
			}
			if firstErr == nil {
				firstErr = err
			}
		})
	}
	requests.Wait()
	if firstErr != nil {
		return result, fmt.Errorf("describing sessions: %w", kclient.WithACL(firstErr, g.acl("Describe (to observe) or Read (to join)")))
	}
	return result, nil
}

func (g *Groups) collect(resp *kmsg.DescribeGroupsResponse, result map[string]Liveness) (failure error) {
	for _, group := range resp.Groups {
		err := kclient.CodeError(group.ErrorCode, group.ErrorMessage)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			failure = err
			continue
		}
		var l Liveness
		if len(group.Members) > 0 {
			l.Alive = true
			l.Host = strings.TrimPrefix(group.Members[0].ClientHost, "/")
		}
		result[strings.TrimPrefix(group.Group, g.prefix)] = l
	}
	return failure
}

// proveEnded reports whether a session has ended for good. A session appears in the log only after it has joined its
// group, so an empty group cannot belong to one that is still starting.
func (g *Groups) proveEnded(ctx context.Context, session string, at membership.Offset) (bool, error) {
	name := g.Name(session)
	return membership.ProveEmpty(ctx, g.coordinators.Of(name), name, at)
}

// delete deletes the group of an ended session, or else lets it expire. It returns the error of the deletion.
func (g *Groups) delete(ctx context.Context, session string, at membership.Offset) error {
	name := g.Name(session)
	defer g.coordinators.Forget(name)
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = []string{name}
	resp, err := req.RequestWith(ctx, g.coordinators.Of(name))
	if err == nil && len(resp.Groups) == 1 {
		err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		_ = membership.ExpireOffset(ctx, g.coordinators.Of(name), membership.Outsider(name), at)
	}
	return err
}

// deleteGroup removes the group of an ended session. It reports a missing ACL once, and not as an authorization error,
// because locks work without it.
func (m *Member) deleteGroup(ctx context.Context, session string, log *claimlog.Log) {
	err := m.groups.delete(ctx, session, m.offsetIn(log))
	if errors.Is(err, kerr.GroupAuthorizationFailed) && !m.deleteDenied.Swap(true) {
		m.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: m.cfg.Group, Attempt: 1, Err: fmt.Errorf(
			"group %s could not be deleted, so it shows lag until the brokers expire it; grant the ACL %s", m.groups.Name(session), m.groups.acl("Delete"))})
	}
}
