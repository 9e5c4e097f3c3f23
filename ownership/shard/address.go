package shard

import (
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

func (m *Member) warnOfWildcard(cfg Config) {
	if err := shardset.WildcardWarning("shard.Config.Address", cfg.Address); err != nil {
		m.report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: cfg.Name, Owner: m.Owner(), Attempt: 1, Err: err})
	}
}
