package slotgroup

import (
	"context"
	"fmt"
	"hash/crc32"
	"reflect"
	"strings"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/supervise"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// FollowHealth runs the health tracker until Close begins, and calls changed after each change. It starts a rebalance when
// the member's refusals change. Being sick only keeps shards away, so it needs a rebalance only when it ends.
func (m *Member) FollowHealth(changed func()) {
	announced := supervise.New(m.timing).Refusals()
	m.role.Health.Run(m.Closing(), func() {
		m.reconcileNow.Notify()
		changed()
		refusals := m.role.Health.Refusals()
		recovered := !refusals.Sick && m.forgetSick()
		refusals.Sick = false
		if recovered || !reflect.DeepEqual(refusals, announced) {
			announced = refusals
			m.cl.ForceRebalance()
		}
	})
}

// forgetSick reports, once, that the group's leader was last told that this member is sick.
func (m *Member) forgetSick() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	sent := m.shards.sentSick
	m.shards.sentSick = false
	return sent
}

func (m *Member) startQuarantine() (stop func(context.Context)) {
	if m.role.Health == nil {
		return func(context.Context) {}
	}
	topics := crc32.ChecksumIEEE([]byte(strings.Join(m.numbers, ","))) // Other topics give the slots other numbers.
	return m.role.Health.Quarantine.Start(quarantine.Config{
		Store:         claimlog.CurrentHints(m.Log),
		Scope:         fmt.Sprintf("crashes-%08x", topics),
		Self:          m.owner,
		MinTrial:      m.role.MinTrial,
		QuickHandover: true,
		Warn:          m.warn,
	})
}
