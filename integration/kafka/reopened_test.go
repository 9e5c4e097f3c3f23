//go:build linux

package kafka_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// With transaction version 1, a late request opens an empty transaction after a shared one has committed. The commit's response is
// lost, and one partition's tenure ends. The Worker then aborts, which must not count as the outcome of the commit.
func TestAbortOfEmptyTransactionRepeatsNoOutput(t *testing.T) {
	for _, op := range []string{"AddPartitionsToTxn", "AddOffsetsToTxn"} {
		t.Run(op, func(t *testing.T) {
			if op == "AddOffsetsToTxn" {
				testutil.FullOnly(t)
			}
			x := newFanOut(t)
			t.Parallel()
			late, released := x.delayInSharedTransaction(t, op)
			id := late.Request.Statements[0].Text
			ofID := regexp.MustCompile("^" + regexp.QuoteMeta(id) + "$")
			commit := x.net.Add(faultproxy.Rule{Ops: "EndTxn", Statement: ofID, Reply: faultproxy.Cut})
			retries := x.net.Add(faultproxy.Rule{Ops: "EndTxn", Statement: ofID, Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1})
			defer retries.Remove()
			_, err := commit.Next(minute(t))
			testutil.Must(t, err)
			awaitTransactionState(t, x.client(t), id, "CompleteCommit")
			late.Release()
			awaitTransactionState(t, x.client(t), id, "Ongoing")

			go released.Release(t.Context())
			testutil.Until(t, time.Minute, "the tenure has ended", func() bool { return released.CanCommit() != nil })
			sent := len(retries.Firings())
			testutil.Until(t, time.Minute, "no commit is on its way", func() bool { return len(retries.Firings()) > sent+1 })
			retries.Remove()

			for range x.outputs {
				select {
				case v := <-x.verdicts:
					if v != fence.Accepted {
						t.Errorf("a committed output is %v", v)
					}
				case <-minute(t).Done():
					t.Fatal("a commit has no verdict")
				}
			}
			for _, topic := range x.outputs {
				if copies := x.decided(t, topic, 0)[""]; copies != 1 {
					t.Errorf("%s has %d copies of its output", topic, copies)
				}
			}
		})
	}
}

// fanOut is a Worker of transaction version 1 that writes each partition's record to a topic of its own.
type fanOut struct {
	*behind
	outputs  []string // By input partition.
	polled   chan *kafka.Partition
	commit   chan struct{} // Closed when the partitions may commit.
	verdicts chan fence.Verdict
}

func newFanOut(t *testing.T) *fanOut {
	const partitions = 6
	b := newBed(t, partitions)
	if user, _ := b.cluster.Credentials(); user != "" {
		t.Skip("not applicable: requests cannot be sent late in the name of a client that has logged in")
	}
	x := &fanOut{behind: newBehind(t, *b), polled: make(chan *kafka.Partition, partitions), commit: make(chan struct{}), verdicts: make(chan fence.Verdict, partitions)}
	x.cfg.Timing.RequestTimeout = 4 * time.Second // Only the held request times out.
	producer := x.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int32(partitions) {
		x.outputs = append(x.outputs, unique("out"))
		x.createTopic(t, x.outputs[i], 1, 1, nil)
		testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: x.topic(), Partition: i}).FirstErr())
	}
	return x
}

func (x *fanOut) work(ctx context.Context, p *kafka.Partition) error {
	records, err := p.Next(ctx)
	if err != nil {
		return err
	}
	x.polled <- p
	select {
	case <-x.commit:
	case <-ctx.Done():
		return nil
	}
	verdict, err := p.CommitWith(context.WithoutCancel(ctx), records[0], &kgo.Record{Topic: x.outputs[p.ID()]})
	if verdict == fence.Unknown {
		verdict, _ = p.Writer().Settle(context.WithoutCancel(ctx), err)
	}
	x.verdicts <- verdict
	<-ctx.Done()
	return nil
}

// delayInSharedTransaction starts the Worker, and holds a request of a transaction with several parts. It returns that request, and
// the tenure of one part.
func (x *fanOut) delayInSharedTransaction(t *testing.T, op string) (*faultproxy.Firing, *ownership.Tenure) {
	cfg := kafka.WorkerConfig{Config: x.cfg, Work: x.work, Transactions: &kafka.FenceConfig{TransactionTimeout: time.Minute}}
	cfg.Hooks = ownership.Hooks{}
	w, err := kafka.NewWorker(minute(t), cfg, append(slices.Clone(x.opts), kgo.MaxVersions(kversion.V3_7_0()), kgo.Dialer(x.net.DialContext))...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = w.Close(context.Background()) })
	tenures := map[string]*ownership.Tenure{} // By output topic.
	for range x.outputs {
		select {
		case p := <-x.polled:
			tenures[x.outputs[p.ID()]] = p.Tenure()
		case <-minute(t).Done():
			t.Fatal("a partition has not started")
		}
	}

	var shared faultproxy.Request
	isShared := func(r faultproxy.Request) bool {
		if r.Op == "AddPartitionsToTxn" && len(r.Statements) > 1 && shared.Op == "" {
			shared = r
		}
		return r.Op == op && shared.Op != "" && r.Statements[0].Text == shared.Statements[0].Text
	}
	late := x.net.Add(faultproxy.Rule{Ops: "AddPartitionsToTxn,AddOffsetsToTxn", If: isShared, Fate: faultproxy.Late, Reply: faultproxy.Drop})
	close(x.commit) // Only two transactions run at a time, so the other partitions share one.
	firing, err := late.Next(minute(t))
	testutil.Must(t, err)
	return firing, tenures[shared.Statements[0].Table]
}

func awaitTransactionState(t *testing.T, coordinator kmsg.Requestor, id, state string) {
	t.Helper()
	testutil.Await(t, time.Minute, func() error {
		request := kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
		resp, err := request.RequestWith(minute(t), coordinator)
		if err != nil || resp.TransactionStates[0].State != state {
			return fmt.Errorf("the transaction is %+v (%v), want the state %s", resp, err, state)
		}
		return nil
	})
}
