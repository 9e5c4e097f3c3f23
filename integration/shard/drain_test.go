//go:build linux

package shard_test

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestWholeDrainApplies(t *testing.T) {
	cluster.FullOnly(t)
	onBoth(t, func(t *testing.T, s servers) {
		s.timing = ownership.Timing{Drain: time.Minute}
		open := func(owner string, hooks ownership.Hooks) shard.Backend {
			return s.backend(t, owner, hooks, new(counter))
		}
		shardtest.SlowCommits(t, open, 25*time.Second)
	})
}
