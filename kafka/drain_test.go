package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// fence opens a Fence on the node.
func (n *node) fence() *Fence {
	n.w.t.Helper()
	f, err := NewFence(n.w.ctx(), n.Ownership, FenceConfig{})
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.w.t.Cleanup(f.Close)
	return f
}

func (w *world) takeOver(f *Fence, t *ownership.Tenure) *Writer {
	w.t.Helper()
	writer, err := f.TakeOver(w.ctx(), t)
	if err != nil {
		w.t.Fatal(err)
	}
	return writer
}

// wantWrite writes one record to the work topic and checks the verdict.
func (w *world) wantWrite(writer *Writer, want fence.Verdict) {
	w.t.Helper()
	if v, err := writer.Write(w.ctx(), &kgo.Record{Topic: "work"}); v != want {
		w.t.Errorf("write for %s: got %v (%v), want %v", writer.Stamp().Resource, v, err, want)
	}
}

func TestWriteDuringDrain(t *testing.T) {
	for _, how := range []string{"close", "revoke"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 2)
				a := w.start("a")
				f := a.fence()
				writers := []*Writer{w.takeOver(f, a.acquire("work/0")), w.takeOver(f, a.acquire("work/1"))}
				if how == "close" {
					go a.Close(w.ctx())
				} else {
					w.start("b")
				}
				draining := writers[0]
				select {
				case <-writers[0].tenure.Done():
				case <-writers[1].tenure.Done():
					draining = writers[1]
				}
				time.Sleep(time.Second)
				w.wantWrite(draining, fence.Accepted)
				time.Sleep(w.cfg.Timing.Drain)
				w.wantWrite(draining, fence.NotApplied)
			})
		})
	}
}
