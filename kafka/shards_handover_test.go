package kafka

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// delayCrashHints delays the quarantine's appends, and counts those that it has passed on.
func (w *world) delayCrashHints() *atomic.Int64 {
	passed := new(atomic.Int64)
	w.Cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		if strings.Contains(string(r.AppendTo(nil)), "hint/crashes") {
			w.Cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
			passed.Add(1)
		}
		return nil, nil, false
	})
	return passed
}

func TestOnlyATakeoverWaitsForTheCrashHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		passed := w.delayCrashHints()
		waited := make(chan bool, 3)
		join := func(name string, opts ...kgo.Opt) (drain func(context.Context) error) {
			work := func(context.Context, int, *ownership.Tenure) error {
				waited <- passed.Load() > 0
				return nil
			}
			m := w.joinShards(name, 1, work, opts...)
			time.Sleep(40 * time.Second) // The owner then appends no further hint.
			passed.Store(0)
			return m.Drain
		}
		drain := join("giver")
		if !<-waited {
			t.Error("the first start has not waited for the hint")
		}
		var network kafkatest.Link
		join("receiver", kgo.Dialer(network.Dialer(w.Dial)))
		testutil.Must(t, drain(w.Ctx()))
		if <-waited {
			t.Error("a planned move has waited for the hint")
		}
		join("successor")
		network.Cut()
		defer network.Heal()
		if !<-waited {
			t.Error("a takeover has not waited for the hint")
		}
	})
}
