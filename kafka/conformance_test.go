package kafka

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/ownershiptest"
)

// The group chooses the owner, which is what declining Contends says. Faults of single
// requests are a matter of this package's own tests: the suite's are of a store.
func TestOwnership(t *testing.T) {
	ownershiptest.Run(t, ownershiptest.Harness{
		New: func(t *testing.T) ownershiptest.Authority {
			g := &testGroup{world: newWorld(t, slots)}
			return g.start
		},
		Declines: []ownershiptest.Capability{
			ownershiptest.Contends, ownershiptest.Faults, ownershiptest.Revokes, ownershiptest.AcquiresMany,
		},
		VirtualTime: true,
		Light:       true,
		Packages:    []string{"github.com/tenure-go/tenure/kafka", "github.com/twmb/franz-go/pkg/kgo"},
	})
}

// slots is how many the group of a test has: enough for its largest test.
const slots = 80

// testGroup is an authority of the suite: one group.
type testGroup struct {
	*world
	mu    sync.Mutex
	nodes []*node
	used  map[string]bool
}

func (g *testGroup) start(s ownershiptest.Spec) (*ownershiptest.Process, error) {
	n, err := g.tryStart(s.Owner, func(c *Config, _ *slotgroup.Role) { c.Timing, c.Hooks = s.Timing, s.Hooks })
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	g.nodes = append(g.nodes, n)
	g.mu.Unlock()
	return &ownershiptest.Process{
		Ownership: n.Ownership,
		Cut:       n.Link.Cut,
		Heal:      n.Link.Heal,
		Suspend:   n.clock.Suspend,
		Drop:      n.drop,
		Assigned:  func(ctx context.Context) (string, error) { return g.assigned(ctx, n) },
	}, nil
}

// drop makes the group forget a process: somebody leaves in its name.
func (n *node) drop(ctx context.Context) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = n.cfg.Group
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID = access.Of(n).MemberID()
	req.Members = append(req.Members, m)
	_, err := req.RequestWith(ctx, n.probe().Client())
	return err
}

// assigned returns a slot of n that was not returned before, when the group is settled:
// every slot is assigned to one of the processes that can be reached, and each has its
// share.
func (g *testGroup) assigned(ctx context.Context, n *node) (string, error) {
	for ctx.Err() == nil {
		g.mu.Lock()
		total, running, least := 0, 0, slots
		for _, x := range g.nodes {
			if x.base.Closing().Err() == nil && !x.Link.IsDead() {
				slots := len(x.assignedSlots())
				total, least, running = total+slots, min(least, slots), running+1
			}
		}
		if total == slots && least >= slots/running {
			if g.used == nil {
				g.used = map[string]bool{}
			}
			for _, slot := range n.assignedSlots() {
				if !g.used[slot] {
					g.used[slot] = true
					g.mu.Unlock()
					return slot, nil
				}
			}
		}
		g.mu.Unlock()
		time.Sleep(50 * time.Millisecond)
	}
	return "", fmt.Errorf("the group does not settle: %w", context.Cause(ctx))
}

var _ ownership.Ownership = (*Ownership)(nil)
