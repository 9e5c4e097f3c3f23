package kafka

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/testing/sessionfiletest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

func (w *world) startWithFile(name string) *node {
	return w.start(name, func(cfg *Config, _ *slotgroup.Role) { cfg.SessionFile = sessionfiletest.NewPath(w.T) })
}

func (n *node) exit() {
	n.Link.Cut()
	sessionfiletest.Exit(n.w.T, n.cfg.SessionFile)
}

func (n *node) endSessions() ([]ownership.Member, error) {
	return EndSessions(n.w.Ctx(), Config{SessionFile: n.cfg.SessionFile}, n.w.Opts(n.w.Dial)...)
}

func (n *node) wantEnded(sessions int) {
	n.w.T.Helper()
	if ended, err := n.endSessions(); err != nil || len(ended) != sessions {
		n.w.T.Fatalf("EndSessions returned %v, %v; want %d sessions", ended, err, sessions)
	}
}

// inBothModes runs a test in which one process at a time can hold the resource.
func inBothModes(t *testing.T, test func(t *testing.T, w *world, resource string)) {
	t.Run("queue", func(t *testing.T) {
		inQueueWorld(t, func(t *testing.T, w *world) { test(t, w, "lock") })
	})
	t.Run("slots", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, 1), "work/0") })
	})
}

func TestOthersLearnOfAnEndedSessionAtOnce(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		holder := w.startWithFile("holder")
		held := holder.wait(resource).granted()
		waiter := w.start("standby").wait(resource)
		waiter.stillWaits(10*time.Second + 100*time.Millisecond)
		if ended, err := holder.endSessions(); !errors.Is(err, sessionfile.ErrInUse) {
			t.Errorf("for a live process, EndSessions returned %v, %v", ended, err)
		}
		holder.exit()
		crashed := time.Now()
		holder.wantEnded(1)
		if next := waiter.granted(); time.Since(crashed) > 100*time.Millisecond || next.Token() <= held.Token() {
			t.Errorf("token %d followed %d after %v", next.Token(), held.Token(), time.Since(crashed))
		}
		holder.wantEnded(0)
	})
}

func TestCloseKeepsTheFileWhileWorkRuns(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		idle := w.startWithFile("idle")
		w.release(idle.wait(resource).granted())
		testutil.Must(t, idle.Close(w.Ctx()))
		idle.wantEnded(0)

		working := w.startWithFile("working")
		working.wait(resource).granted()
		if err := working.Close(w.Ctx()); !errors.Is(err, ownership.ErrDraining) {
			t.Fatalf("Close returned %v", err)
		}
		if ended, err := working.endSessions(); !errors.Is(err, sessionfile.ErrInUse) {
			t.Errorf("EndSessions returned %v, %v", ended, err)
		}
		working.exit()
		working.wantEnded(1)
	})
}

func TestMemberIsListedDuringItsFirstJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		frozen := w.start("frozen")
		frozen.acquire("work/0")
		frozen.Link.Cut() // The next rebalance waits for it.
		joining := w.startWithFile("joining")
		time.Sleep(time.Second)
		joining.exit()
		joining.wantEnded(1)
	})
}

func TestEndSessionsReportsAnUnknownOutcome(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		holder := w.startWithFile("holder")
		holder.exit()
		w.Cluster.ControlKey(int16(kmsg.LeaveGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			return nil, context.Canceled, true // The broker closes the connection.
		})
		if ended, err := holder.endSessions(); ended != nil || !errors.Is(err, ownership.ErrUnknown) {
			t.Errorf("EndSessions returned %v, %v", ended, err)
		}
	})
}

func TestFailedStartUnlocksTheFile(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, _ string) {
		w.start("first")
		path := sessionfiletest.NewPath(t)
		_, err := w.tryStart("other", func(cfg *Config, _ *slotgroup.Role) {
			cfg.Group, cfg.ClaimsTopic, cfg.SessionFile = "other", "g-claims", path
		})
		if sessions, readErr := sessionfile.Read(path); !errors.Is(err, ownership.ErrInvalid) || readErr != nil || len(sessions) > 0 {
			t.Errorf("after the error %v, the file has %v, %v", err, sessions, readErr)
		}
	})
}
