package worker_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The second commit is applied after Work has given up waiting for it. So the offset that the Worker knows is too low.
func TestStopWithACommitInDoubtIsNotFinal(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 2)
		work := func(ctx context.Context, p *kafka.Partition) error {
			batch, err := p.Next(ctx)
			testutil.Must(t, err)
			_, err = p.CommitWith(ctx, batch[0], &kgo.Record{Topic: "out", Value: batch[0].Value})
			testutil.Must(t, err)
			_, release := w.delayFirst(kmsg.EndTxn)
			brief, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if verdict, err := p.CommitWith(brief, batch[1], &kgo.Record{Topic: "out", Value: batch[1].Value}); verdict != fence.Unknown {
				t.Errorf("the verdict is %v: %v", verdict, err)
			}
			release()
			<-ctx.Done()
			return nil
		}
		a := w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.Work = work
		})
		time.Sleep(10 * time.Second)
		testutil.Must(t, a.Close(w.Ctx()))
		_, err := w.Admin().DeleteGroup(w.Ctx(), w.cfg.Group)
		testutil.Must(t, err)

		b := w.startHandler("b", forward)
		time.Sleep(10 * time.Second)
		if b.node.Heard("the offset of work/0 was at least 1") == 0 {
			t.Error("the partition does not block")
		}
		w.wantCopies("out", 0, 1)
	})
}
