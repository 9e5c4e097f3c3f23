//go:build linux

package locks_test

import (
	"context"
	"errors"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/ownershiptest"
)

// quickRules are the tests of the suite that run below full size.
var quickRules = []string{
	"AnyProcessGetsFreeName", "ServedInOrderOfArrival", "CancelledWaitersHoldNobodyUp", "DeadWaitersInARow", "NobodyStarves",
}

func TestConformance(t *testing.T) {
	c := threeBrokers.ForTest(t)
	ownershiptest.Run(t, ownershiptest.Harness{
		New: func(t *testing.T) ownershiptest.Authority {
			if !slices.Contains(quickRules, path.Base(t.Name())) {
				cluster.FullOnly(t)
			}
			return newGroup(t, c).startForSuite
		},
		Timing: ownership.Timing{TTL: shortTTL},
		// Handover is below the time that a session needs to expire, and DeadWaiters below that of two sessions.
		Queue: &ownershiptest.Queue{Handover: shortTTL / 2, DeadWaiters: shortTTL + 4*time.Second},
		// The tests of package kafka cover these, with an injected clock and an in-process broker.
		Declines: []ownershiptest.Capability{ownershiptest.Suspends, ownershiptest.Faults, ownershiptest.Revokes, ownershiptest.AcquiresMany},
		Packages: []string{"github.com/tenure-go/tenure/kafka"},
	})
}

func (g *group) startForSuite(s ownershiptest.Spec) (*ownershiptest.Process, error) {
	p, err := g.tryStart(s.Owner, func(cfg *kafka.Config) {
		cfg.Timing = s.Timing
		cfg.Hooks = slices.Concat(s.Hooks, cfg.Hooks[1:]) // the suite has its own judge
	})
	if err != nil {
		return nil, err
	}
	var cut *faultproxy.Fault
	return &ownershiptest.Process{
		Ownership: p.Ownership,
		Cut:       func() { cut = p.proxy.Add(dropRequests) },
		Heal: func() {
			if cut != nil {
				cut.Remove()
			}
		},
		Drop: func(ctx context.Context) error { return g.evict(ctx, p) },
	}, nil
}

// evict removes a process from its session's group, as an administrator could.
func (g *group) evict(ctx context.Context, p *process) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = p.events.sessionGroup()
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: access.Of(p).MemberID()}}
	resp, err := req.RequestWith(ctx, g.client)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, m := range resp.Members {
		err = errors.Join(err, kerr.ErrorForCode(m.ErrorCode))
	}
	return err
}
