package kafka

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

const slowRequest = 3 * time.Second

// behindLink makes the processes that start later share a link.
func (w *world) behindLink() *slowlink.Link {
	link := slowlink.New(w.T, slowlink.Config{})
	w.Dial = link.Dialer(w.Net.DialContext)
	return link
}

func wantOnlyHeld(t *testing.T, n *node, tenure *ownership.Tenure) {
	t.Helper()
	if got := n.Entered(tenure); !slices.Equal(got, []ownership.State{ownership.Held}) {
		t.Errorf("the tenure went through %v: %v", got, tenure.Err())
	}
}

func TestTenureStaysHeldWhenTheBrokersSlowDown(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		link := w.behindLink()
		a := w.start("a")
		x := a.acquire(resource)
		link.SetRoundTrip(slowRequest)
		time.Sleep(time.Minute)
		events := len(a.Events())
		time.Sleep(4 * time.Minute)
		wantOnlyHeld(t, a, x)
		if later := a.Events()[events:]; len(later) > 0 {
			t.Errorf("after the first minute, the process still reports %q", later)
		}
		link.SetRoundTrip(slowRelease)
		w.release(x)
		link.SetRoundTrip(0)
	})
}

func TestSlowBrokersReplaceACrashedHolder(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		link := w.behindLink()
		link.SetRoundTrip(slowRequest)
		a := w.start("a")
		x := a.acquire(resource)
		b := w.start("b")
		successor := b.wait(resource)
		successor.stillWaits(time.Minute)
		a.Link.Cut()
		crashed := time.Now()
		y := successor.granted()
		t.Logf("the successor needed %v", time.Since(crashed))
		time.Sleep(time.Minute)
		if y.State().Terminal() { // In the queue mode it can be Suspect for a moment, while the log's client opens a connection.
			t.Errorf("the successor's tenure has ended: %v", y.Err())
		}
		if y.Token() <= x.Token() || x.State() != ownership.Lost {
			t.Errorf("token %d follows %d, which is %v", y.Token(), x.Token(), x.State())
		}
		link.SetRoundTrip(slowRelease)
		w.release(y)
		a.Link.Heal()
		link.SetRoundTrip(0)
	})
}

// awaitRenewal returns just after a renewal has moved the deadline.
func awaitRenewal(w *world, x *ownership.Tenure) {
	before := x.Deadline()
	w.Until("the session is renewed", func() bool { return x.Deadline().After(before) })
}

// The second client cannot connect, so only the first attempt can succeed.
func TestLateCommitCountsFromItsHeartbeat(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		var refuse atomic.Bool
		w.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if refuse.Load() {
				return nil, net.ErrClosed
			}
			return w.Net.DialContext(ctx, network, address)
		}
		a := w.start("a")
		x := a.acquire(resource)
		awaitRenewal(w, x)
		before := x.Deadline()
		refuse.Store(true)
		commits := w.NewGate(nil, kmsg.OffsetCommit)
		commits.Close()
		w.Until("a commit waits", func() bool { return commits.Waiting() == 1 })
		time.Sleep(7 * time.Second)
		if !x.Deadline().Equal(before) {
			t.Errorf("the heartbeat alone has moved the deadline by %v", x.Deadline().Sub(before))
		}
		next := w.NewGate(nil, kmsg.Heartbeat)
		next.Close()
		commits.Open()
		settle()
		if got, want := x.Deadline().Sub(before), a.cfg.Timing.RenewEvery; got != want {
			t.Errorf("the deadline has moved by %v, want %v", got, want)
		}
		next.Open()
		refuse.Store(false)
		wantOnlyHeld(t, a, x)
		w.release(x)
	})
}

// A firewall has forgotten the open connections, and says nothing. New ones work.
func TestRenewalLeavesABrokenConnection(t *testing.T) {
	inBothModes(t, func(t *testing.T, w *world, resource string) {
		var network atomic.Pointer[kafkatest.Link]
		network.Store(&kafkatest.Link{})
		w.Dial = func(ctx context.Context, protocol, address string) (net.Conn, error) {
			return network.Load().Dialer(w.Net.DialContext)(ctx, protocol, address)
		}
		a := w.start("a")
		x := a.acquire(resource)
		for range 3 { // The second client is new, and then each client has had a turn.
			awaitRenewal(w, x)
			network.Swap(&kafkatest.Link{}).Deafen()
			began := time.Now()
			awaitRenewal(w, x)
			if took := time.Since(began); took > 8*time.Second { // RenewEvery, and RequestTimeout each for the proof and the log.
				t.Errorf("the renewal came after %v", took)
			}
			time.Sleep(time.Minute)
		}
		wantOnlyHeld(t, a, x)
		w.release(x)
	})
}

// slowRelease is the link's round-trip time during a release. After a pause, a release can need five round trips. At slowRequest each,
// they would end just as the release's timeout of 15 s does.
const slowRelease = slowRequest * 9 / 10
