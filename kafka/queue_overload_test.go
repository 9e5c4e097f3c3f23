package kafka

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/overload"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

func TestOverloadedLockKeepsItsRate(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, load := range overload.Loads {
		t.Run(load.Name, func(t *testing.T) {
			if raceDetector && load != overload.Loads[0] {
				t.Skip("left out: too slow under the race detector; .ci/run faults has it")
			}
			inQueueWorld(t, func(t *testing.T, w *world) {
				w.Dial = withLatency(w.Dial, 3*time.Millisecond)
				var processes []ownership.Ownership
				for i := range load.Processes + 1 {
					processes = append(processes, w.start(fmt.Sprint("p", i)))
				}
				load.Check(t, processes, "a", 4*time.Second)
			})
		})
	}
}

// Only one member has a name's slot, so only its own calls can overload the name.
func TestOverloadedSlotKeepsItsRate(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, load := range overload.Loads {
		if load.Processes > 1 {
			continue
		}
		t.Run(load.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.Dial = withLatency(w.Dial, 3*time.Millisecond)
				member := []ownership.Ownership{w.start("p")}
				load.Usual().Play(t, member, "work/0", 10*time.Second) // The member joins the group.
				usual := load.Usual().Play(t, member, "work/0", 4*time.Second)
				overloaded := load.Play(t, member, "work/0", 4*time.Second)
				if overloaded.Rate < 0.8*usual.Rate || overloaded.Timeouts == 0 {
					t.Errorf("overloaded: %+v; usual: %+v", overloaded, usual)
				}
			})
		})
	}
}

// withLatency delays each request.
func withLatency(dial kafkatest.Dialer, d time.Duration) kafkatest.Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return delayedConn{conn, d}, err
	}
}

type delayedConn struct {
	net.Conn
	delay time.Duration
}

func (c delayedConn) Write(b []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(b)
}
