package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestLeaderLoopOutlastsRefusals(t *testing.T) {
	testutil.FullOnly(t)
	for _, c := range []struct {
		request kmsg.Key
		code    *kerr.Error
	}{
		{kmsg.InitProducerID, kerr.TransactionalIDAuthorizationFailed},
		{kmsg.InitProducerID, kerr.InvalidTransactionTimeout},
		{kmsg.TxnOffsetCommit, kerr.GroupAuthorizationFailed},
		{kmsg.TxnOffsetCommit, kerr.UnknownServerError},
		{kmsg.EndTxn, kerr.TransactionalIDAuthorizationFailed},
		{kmsg.EndTxn, kerr.InvalidProducerIDMapping},
	} {
		t.Run(c.request.Name()+"/"+c.code.Message, func(t *testing.T) {
			eachMode(t, func(t *testing.T, w *world) {
				a := w.start("a")
				first := a.acquire("work/0") // The claims log has its producer id now.
				w.release(first)
				f := w.fence(a)
				fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{c.request}, Err: c.code, Count: -1})
				time.AfterFunc(20*time.Second, fault.Remove)
				tokens := map[ownership.Token]bool{}
				err := ownership.Run(w.Ctx(), a, "work/0", func(ctx context.Context, held *ownership.Tenure) error {
					tokens[held.Token()] = true
					writer, err := f.TakeOver(ctx, held)
					if err == nil {
						_, err = writer.Write(ctx, &kgo.Record{Topic: "work"})
					}
					return err
				})
				if err != nil || len(tokens) != 1 || a.Heard(c.code.Message) == 0 {
					t.Errorf("Run: %v, with tokens %v and %d reports", err, tokens, a.Heard(c.code.Message))
				}
			})
		})
	}
}

// wantRefusal checks that a write is not applied, and whether Run would retry it.
func wantRefusal(t *testing.T, w *Writer, r *kgo.Record, recoverable bool) {
	t.Helper()
	v, err := w.Write(t.Context(), r)
	if v != fence.NotApplied || errors.Is(err, ownership.ErrRecoverable) != recoverable {
		t.Errorf("got %v, %v; want recoverable = %v", v, err, recoverable)
	}
}

func wantAccepted(t *testing.T, w *Writer, r *kgo.Record) {
	t.Helper()
	if _, err := w.Write(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAKnownTopicIsWaitedFor(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		client, err := Open(w.Ctx(), Config{Group: "g", Owner: "a", Hooks: ownership.Hooks{}}, w.Opts(w.Dial)...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close(w.Ctx())
		if err := client.CreateTopic(w.Ctx(), "created", 1); err != nil {
			t.Fatal(err)
		}
		held, err := client.Acquire(w.Ctx(), "leader")
		if err != nil {
			t.Fatal(err)
		}
		defer w.release(held)
		writer := w.writerOf(client.fence, held)
		wantAccepted(t, writer, &kgo.Record{Topic: "work"})
		if _, err := kadm.NewClient(w.Client()).DeleteTopics(w.Ctx(), "work", "created"); err != nil {
			t.Fatal(err)
		}
		wantRefusal(t, writer, &kgo.Record{Topic: "work"}, true)
		wantRefusal(t, writer, &kgo.Record{Topic: "created"}, true)
		wantRefusal(t, writer, &kgo.Record{Topic: "wrok"}, false)
	})
}

func TestFenceErrorsKeepTheBrokersMessage(t *testing.T) {
	err := txnclient.WrapError("Produce", fmt.Errorf("%w: the token has expired", kerr.SaslAuthenticationFailed))
	if !strings.Contains(err.Error(), "(the token has expired)") {
		t.Error(err)
	}
}
