//go:build linux

package kafka_test

import (
	"bytes"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// silentProcess is a Worker whose statuses never reach the claims log.
type silentProcess struct{ crashed, waitsForStatus atomic.Bool }

func (p *silentProcess) OnTrouble(e ownership.TroubleEvent) {
	if strings.Contains(e.Err.Error(), "has not confirmed the partition's status") {
		p.waitsForStatus.Store(true)
	}
}

func (p *silentProcess) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return silentConn{conn, p}, err
}

type silentConn struct {
	net.Conn
	process *silentProcess
}

func (c silentConn) Write(data []byte) (int, error) {
	if c.process.crashed.Load() || bytes.Contains(data, []byte("hint/sink/")) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(data)
}

// An owner closes in order. Its successor gets a record that leaves the state as it is, and crashes without a status. Then the
// group's offsets are lost.
func TestPrintedSeekRepeatsNoOutputOfASilentSuccessor(t *testing.T) {
	testutil.FullOnly(t)
	b := newBed(t, 1)
	t.Parallel()
	out := unique("out")
	b.createTopic(t, out, 1, 1, nil)
	start := func(hooks ownership.Hooks, opts ...kgo.Opt) *kafka.Worker {
		cfg := kafka.WorkerConfig{Config: b.cfg, StateTopic: b.cfg.Group + "-state"}
		cfg.Hooks = hooks
		cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).Put([]byte("seen"), []byte("yes"))
			return []*kgo.Record{{Topic: out, Value: r.Value}}, nil
		}
		w, err := kafka.NewWorker(minute(t), cfg, slices.Concat(b.opts, opts)...)
		testutil.Must(t, err)
		t.Cleanup(func() { _ = w.Close(context.Background()) })
		return w
	}
	send := func(value string) {
		testutil.Must(t, b.client(t).ProduceSync(minute(t), &kgo.Record{Topic: b.topic(), Value: []byte(value)}).FirstErr())
	}
	awaitOutput := func(value string) {
		testutil.Until(t, time.Minute, "the output of "+value, func() bool { return b.visible(t, out, 0)[value] > 0 })
	}

	send("first")
	first := start(ownership.Hooks{})
	awaitOutput("first")
	testutil.Must(t, first.Close(minute(t)))

	send("second")
	silent := new(silentProcess)
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression()) // silentConn looks for the key of a status.
	successor := start(ownership.Hooks{silent}, kgo.Dialer(silent.dial), uncompressed)
	// The successor reports its wait after partition.Loop.StepTimeout, which is 65 s.
	testutil.Until(t, 2*time.Minute, "the successor waits or commits", func() bool {
		return silent.waitsForStatus.Load() || b.visible(t, out, 0)["second"] > 0
	})
	silent.crashed.Store(true)
	_ = successor.Close(minute(t))
	testutil.Await(t, time.Minute, func() error {
		_, err := b.admin.DeleteGroup(minute(t), b.cfg.Group)
		return err
	})

	start(ownership.Hooks{})
	observer, err := kafka.NewObserver(minute(t), b.cfg, b.opts...)
	testutil.Must(t, err)
	defer observer.Close(context.Background())
	var status *sinkctl.Status
	testutil.Until(t, time.Minute, "the status has an exact remedy", func() bool {
		status = sinkctl.StatusOf(access.Of(observer).SinkControl(), b.slot(0))
		return status != nil && status.Change != nil && status.Change.Remedy.Partition != ""
	})
	seek := sinkctl.NewRequest(sinkctl.Seek, b.slot(0), "operator")
	seek.From = *status.Position
	seek.Change = status.Change
	seek.TopicID = status.Position.TopicID
	seek.To = status.Change.Remedy.To
	testutil.Must(t, sinkctl.Put(minute(t), access.Of(observer).SinkControl(), seek))
	send("third")
	awaitOutput("third")
	if got, want := b.decided(t, out, 0), map[string]int{"first": 1, "second": 1, "third": 1}; !maps.Equal(got, want) {
		t.Errorf("the outputs are %v, want %v", got, want)
	}
}
