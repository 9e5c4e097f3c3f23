package slotgroup

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/kafka/internal/membership"
)

// ProveCoordinator sends the commit of a renewal, and returns the broker that has replicated it. It extends no deadline.
func (m *Member) ProveCoordinator(ctx context.Context) (broker int32, _ error) {
	member, generation := m.cl.GroupMetadata()
	if member == "" {
		return -1, errors.New("this process is not a member of the group")
	}
	self := membership.Member{Group: m.cfg.Group, ID: member, Generation: generation}
	broker, _, err := membership.Commit(ctx, m.cl, self, m.claimsOffset())
	return broker, err
}
