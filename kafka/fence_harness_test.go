package kafka

import (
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

func text(values ...string) (records []*kgo.Record) {
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "out", Value: []byte(v)})
	}
	return records
}
