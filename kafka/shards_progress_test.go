package kafka

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

func TestShardProgress(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, scenario := range append(shardtest.Scenarios(), shardtest.Mixes(t, 1, 60)...) {
		t.Run(scenario.Name, func(t *testing.T) {
			if raceDetector && !slices.Contains([]string{"CrashLoop", "MemberFails", "MemberDeadlocks", "LoneRelease", "BrokenShard"}, scenario.Name) {
				testutil.FullOnly(t)
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				scenario.Run(t, shardtest.Simulate(t, w.connectReplica))
			})
		})
	}
}

func (w *world) connectReplica(r shardtest.Replica) (shardtest.Connection, error) {
	network := new(kafkatest.Link)
	dial := network.Dialer(kafkatest.LingerAfterCut(network, w.Dial))
	backend, err := Shards(Config{Owner: r.Owner, Timing: r.Timing}, w.Opts(dial)...)
	return shardtest.Connection{Backend: backend, Cut: network.Cut, Heal: network.Heal}, err
}
