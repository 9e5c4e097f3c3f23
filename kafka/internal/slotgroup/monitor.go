package slotgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

var errGroupInvisible = errors.New("DescribeGroups does not show the group; check for a KIP-848 consumer in it")

// monitorGroup reports members that do not use Tenure, and asks for refused slots again. It checks the group after each
// rebalance, and then every RenewEvery while a problem lasts.
func (m *Member) monitorGroup(ctx context.Context) {
	problems := m.NewTrouble(m.cfg.Group, m.timing.TTL)
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.membersChanged:
		}
		_ = retry.Sleep(ctx, m.timing.RenewEvery)
		again := m.checkGroup(ctx, problems)
		if again {
			m.membersChanged.Notify()
		}
	}
}

func (m *Member) checkGroup(ctx context.Context, problems *mode.Trouble) (again bool) {
	log, err := m.Log()
	if err != nil {
		return true
	}
	position := log.Position()
	group, err := m.groupInfo(m.cl).DescribeOwners(ctx, log)
	if ctx.Err() != nil {
		return false
	}
	conversion := group.ConversionError()
	m.mu.Lock()
	refused := m.session.refused
	if err == nil {
		m.session.conversion = conversion
	}
	m.mu.Unlock()

	switch {
	case group.Converted:
		problems.Note(conversion)
		m.endAbsentHolders(log, group, position)
	case refused && group.Stable:
		m.cl.ForceRebalance()
	case refused && len(group.Members) == 0:
		problems.Note(fmt.Errorf("new slots stay vacant until their assignment is verified: %w", cmp.Or(err, errGroupInvisible)))
	case err == nil:
		problems.Note(nil)
	}
	for _, member := range group.ForeignMembers() {
		m.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: m.cfg.Group, Attempt: 1, Err: fmt.Errorf(
			"%s does not use Tenure, so its partitions are not fenced; %s", member, groupinfo.ForeignMemberRemedy(m.mapping.Slots > 0))})
	}
	return refused || group.Converted || txnclient.Classify(err) == txnclient.Transient
}
