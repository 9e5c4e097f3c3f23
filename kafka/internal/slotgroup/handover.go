package slotgroup

import (
	"sync"

	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// noteHandovers tells the quarantine which claims follow a release, so that their work waits for no append. The end that this
// member has recorded for a dead holder is no release.
func (m *Member) noteHandovers(log *claimlog.Log, granted []claimlog.Claim, batch map[string]claimTask) {
	if m.role.Health == nil {
		return
	}
	preview := sync.OnceValue(func() quarantine.Preview { return m.role.Health.Quarantine.Preview(m.Closing()) })
	for _, c := range granted {
		s := batch[c.Resource].slot
		m.mu.Lock()
		reaped := s.reaped
		m.mu.Unlock()
		if log.EndedBefore(c) > reaped {
			preview().HandedOver(m.numbers.of(s.topic, s.partition), c.Token)
		}
	}
}
