package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

var errGroupInvisible = errors.New("DescribeGroups does not show the group; check for a KIP-848 consumer in it")

// groupMonitor reports members that do not use Tenure, and asks for refused slots again.
type groupMonitor struct {
	o *Ownership

	// The reports since the group last had no problem.
	reports     int
	first, last time.Time
}

// monitorGroup checks the group after each rebalance, and then every RenewEvery while a problem lasts.
func (o *Ownership) monitorGroup(ctx context.Context) {
	m := groupMonitor{o: o}
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.membersChanged:
		}
		_ = retry.Sleep(ctx, o.timing.RenewEvery) // Members of the first release are known only by their claims.
		again := m.check(ctx)
		if again {
			o.membersChanged.Notify()
		}
	}
}

func (m *groupMonitor) check(ctx context.Context) (again bool) {
	o := m.o
	log, err := o.currentLog()
	if err != nil {
		return true
	}
	position := log.Position()
	group, err := o.cfg.groupInfo(o.cl).DescribeOwners(ctx, log)
	if ctx.Err() != nil {
		return false
	}
	conversion := group.ConversionError()
	o.mu.Lock()
	refused := o.session.refused
	if err == nil {
		o.session.conversion = conversion
	}
	o.mu.Unlock()

	switch {
	case group.Converted:
		m.report(conversion)
		o.endAbsentHolders(log, group, position)
	case refused && group.Stable:
		o.cl.ForceRebalance()
	case refused && len(group.Members) == 0:
		m.report(fmt.Errorf("new slots stay vacant until their assignment is verified: %w", cmp.Or(err, errGroupInvisible)))
	case err == nil:
		m.reports = 0
	}
	for _, member := range group.ForeignMembers(o.cfg.Slots > 0) {
		o.reportTrouble(ownership.TroubleEvent{Resource: o.cfg.Group, Attempt: 1, Err: fmt.Errorf(
			"%s does not use Tenure, or is an idle older release, so its partitions are not fenced; %s", member, groupinfo.ForeignMemberRemedy(o.cfg.Slots > 0))})
	}
	return refused || group.Converted || txnclient.Classify(err) == txnclient.Transient
}

// report passes a lasting problem to OnTrouble, once per TTL.
func (m *groupMonitor) report(err error) {
	now := m.o.clock.Now()
	if m.reports == 0 {
		m.first = now
	} else if now.Sub(m.last) < m.o.timing.TTL {
		return
	}
	m.reports++
	m.last = now
	m.o.reportTrouble(ownership.TroubleEvent{Resource: m.o.cfg.Group, Attempt: m.reports, Waited: now.Sub(m.first), Err: err})
}
