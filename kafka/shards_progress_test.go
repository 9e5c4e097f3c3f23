package kafka

import (
	"testing"
	"testing/synctest"

	"github.com/tenure-go/tenure/internal/shardset/shardtest"
)

func TestShardProgress(t *testing.T) {
	for _, scenario := range append(shardtest.Scenarios(), shardtest.Mixes(t, 2, 60)...) {
		t.Run(scenario.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				scenario.Run(t, shardtest.Simulate(t, func(r shardtest.Replica) (shardtest.Connection, error) {
					network := new(link)
					backend, err := Shards(Config{Owner: r.Owner, Timing: r.Timing}, w.opts(network.dialer(w.dial))...)
					return shardtest.Connection{Backend: backend, Cut: network.cut, Heal: network.heal}, err
				}))
			})
		})
	}
}
