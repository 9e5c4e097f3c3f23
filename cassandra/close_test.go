package cassandra

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The driver closes a session only after its control connection has tried all nodes, at 11 s each.
func TestCloseHonoursItsContextAfterDroppedPackets(t *testing.T) {
	for _, limit := range []time.Duration{0, 100 * time.Millisecond, 5 * time.Second, time.Hour} {
		t.Run(limit.String(), func(t *testing.T) {
			onSlowPath(t, func(p *slowPath) {
				p.dropPackets(p.fake.Nodes()...)
				time.Sleep(90 * time.Second)
				began := time.Now()
				_ = p.db.Close(p.within(limit))
				if took := time.Since(began); took > min(limit, time.Second) {
					p.Errorf("Close took %v", took)
				}
				time.Sleep(connectTimeout + time.Second) // One dial was running.
				if !p.db.Session().Closed() || len(p.openConns()) > 0 {
					p.Errorf("the driver has not finished, and has %d connections", len(p.openConns()))
				}
			})
		})
	}
}

func TestCloseWaitsForAHealthySession(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		testutil.Must(p, p.db.Close(p.Context()))
		if !p.db.Session().Closed() || len(p.openConns()) > 0 {
			p.Errorf("the session is open, and has %d connections", len(p.openConns()))
		}
	})
}
