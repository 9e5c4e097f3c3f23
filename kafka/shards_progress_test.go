package kafka

import (
	"context"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tenure-go/tenure/internal/shardset/shardtest"
	"github.com/tenure-go/tenure/internal/testutil"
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
	network := new(link)
	dial := network.dialer(lingerAfterCut(network, w.dial))
	backend, err := Shards(Config{Owner: r.Owner, Timing: r.Timing}, w.opts(dial)...)
	return shardtest.Connection{Backend: backend, Cut: network.cut, Heal: network.heal}, err
}

// lingerAfterCut hides from kfake that a connection was closed after a cut. kfake may start no session timer for a new
// member whose JoinGroup it answers on a closed connection, and that member would keep its shards for ever. A broker
// expires it.
func lingerAfterCut(network *link, dial dialer) dialer {
	return func(ctx context.Context, protocol, address string) (net.Conn, error) {
		broker, err := dial(ctx, protocol, address)
		if err != nil {
			return nil, err
		}
		client, relay := net.Pipe()
		go func() {
			_, _ = io.Copy(broker, relay)
			if !network.isDead() {
				_ = broker.Close()
			}
		}()
		go func() {
			_, _ = io.Copy(relay, broker)
			_ = relay.Close()
			_, _ = io.Copy(io.Discard, broker) // until kfake closes
		}()
		return client, nil
	}
}
