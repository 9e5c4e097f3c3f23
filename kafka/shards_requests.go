package kafka

import (
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// requestScope is the scope of the hints that carry the requests of operators.
const requestScope = "request"

func (m *shardMember) onHint(scope, _ string) {
	if scope == requestScope {
		m.requested.Notify()
	}
}

// obeyRequests applies the operators' requests to this member.
func (m *shardMember) obeyRequests() {
	ctx := m.member.Closing()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.requested:
		}
		values, _ := claimlog.CurrentHints(m.member.Log).Hints(ctx, requestScope) // A reopened log signals its requests again.
		for _, value := range values {
			r, valid := shardset.DecodeRequest(value, m.Size())
			switch {
			case !valid || r.Member != m.Self().String():
			case r.Drain:
				m.Drain()
			case m.member.Holds(m.slot(r.Shard), r.Token):
				m.health.Move(r.Shard)
			}
		}
	}
}
