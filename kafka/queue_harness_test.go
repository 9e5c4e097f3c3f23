package kafka

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// newQueueWorld is newWorld for processes in the queue mode.
func newQueueWorld(t testing.TB, opts ...kfake.Opt) *world {
	w := newWorld(t, 1, opts...)
	w.cfg.Topics = nil
	return w
}

// inQueueWorld runs a test in virtual time.
func inQueueWorld(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, newQueueWorld(t)) })
}

// sessionGroup returns the group of the process's latest session.
func (n *node) sessionGroup() (group string) {
	for _, e := range n.Events() {
		if fields := strings.Fields(e); fields[1] == "session" && fields[4] == "true:" {
			group = fields[2]
		}
	}
	return group
}

// dropSession ends a process's session as an administrator could.
func (n *node) dropSession(ctx context.Context) error {
	_, err := membership.Leave(ctx, n.w.Client(), n.sessionGroup(), access.Of(n).MemberID())
	return err
}

// waiting is an Acquire call in progress.
type waiting struct {
	w      *world
	cancel context.CancelFunc
	done   chan struct{}
	tenure *ownership.Tenure
	err    error
}

// wait starts an Acquire and returns when it has nothing left to do.
func (n *node) wait(resource string) *waiting {
	ctx, cancel := testCancel(n.w)
	a := &waiting{w: n.w, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.tenure, a.err = n.Acquire(ctx, resource)
	}()
	n.w.T.Cleanup(cancel)
	settle()
	return a
}

// settle lets the requests in flight finish.
func settle() {
	time.Sleep(300 * time.Millisecond)
	synctest.Wait()
}

func (a *waiting) granted() *ownership.Tenure {
	a.w.T.Helper()
	<-a.done
	if a.err != nil {
		a.w.T.Fatal(a.err)
	}
	return a.tenure
}

// stillWaits fails the test if the call returns within d.
func (a *waiting) stillWaits(d time.Duration) {
	a.w.T.Helper()
	select {
	case <-a.done:
		a.w.T.Fatalf("Acquire returned early, with the error %v", a.err)
	case <-time.After(d):
	}
}

func (w *world) release(t *ownership.Tenure) {
	w.T.Helper()
	if err := t.Release(w.Ctx()); err != nil {
		w.T.Fatal(err)
	}
}

// claimRecords reads the claims topic.
func (w *world) claimRecords() (records []*kgo.Record) {
	cl := w.Client(kgo.ConsumeTopics("g-claims"))
	defer cl.Close()
	for {
		ctx, cancel := context.WithTimeout(w.Ctx(), 100*time.Millisecond)
		batch := cl.PollFetches(ctx).Records()
		cancel()
		if len(batch) == 0 {
			return records
		}
		records = append(records, batch...)
	}
}

// requestOf returns the last request record of an owner.
func (w *world) requestOf(n *node) (request *kgo.Record) {
	for _, r := range w.claimRecords() {
		if strings.HasPrefix(string(r.Key), "request/") && strings.Contains(string(r.Value), n.Owner().String()) {
			request = r
		}
	}
	return request
}

// appendClaim appends a record to the claims topic.
func (w *world) appendClaim(key, value []byte) {
	w.T.Helper()
	if err := w.Client().ProduceSync(w.Ctx(), &kgo.Record{Topic: "g-claims", Key: key, Value: value}).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) queueObserver() *Observer {
	w.T.Helper()
	o, err := NewObserver(w.Ctx(), Config{Group: w.cfg.Group}, w.Opts(w.Dial)...)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = o.Close(context.Background()) })
	return o
}

func (w *world) fence(n *node) *Fence {
	w.T.Helper()
	f, err := NewFence(w.Ctx(), n.Ownership, FenceConfig{})
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(f.Close)
	return f
}

func (w *world) writerOf(f *Fence, t *ownership.Tenure) *Writer {
	w.T.Helper()
	writer, err := f.TakeOver(w.Ctx(), t)
	if err != nil {
		w.T.Fatal(err)
	}
	return writer
}

// requestFilter silently drops one process's requests of one kind.
type requestFilter struct {
	key      kmsg.Key
	dropping atomic.Bool
}

// startFiltered starts a process behind a filter.
func (w *world) startFiltered(name string, filter *requestFilter, change ...func(*Config, *slotgroup.Role)) *node {
	w.T.Helper()
	dial := w.Dial
	defer func() { w.Dial = dial }()
	w.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return filteredConn{conn, filter}, err
	}
	return w.start(name, change...)
}

// cutFromLog starts a process and returns the filter for its requests of one kind.
func cutFromLog(w *world, name string, key kmsg.Key) (*node, *requestFilter) {
	filter := &requestFilter{key: key}
	return w.startFiltered(name, filter), filter
}

type filteredConn struct {
	net.Conn
	filter *requestFilter
}

// Write gets one whole request: its size, and then its key.
func (c filteredConn) Write(b []byte) (int, error) {
	if c.filter.dropping.Load() && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == c.filter.key {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
