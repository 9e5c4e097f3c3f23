package txn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Of every request, lost on the way there or on the way back, once or twice: each ends
// in one verdict that agrees with what is read as committed, and the next write works.
func TestLostRequests(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
		t.Run(key.Name(), func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, s *txnFixture) {
				if s.fence.client.V2 && (key == kmsg.AddPartitionsToTxn || key == kmsg.AddOffsetsToTxn) {
					t.Skip("not applicable: version 2 of transactions has no such request")
				}
				want := map[string]int{}
				for i, losses := range [][]loss{{loseRequest}, {loseAnswer}, {loseRequest, loseRequest}, {loseAnswer, loseAnswer}, {loseRequest, loseAnswer}, {loseAnswer, loseRequest}} {
					s.net.next(key, losses...)
					w, _ := s.writer(ownership.Token(i + 1))
					for j := range 2 {
						value := fmt.Sprint(losses, j)
						v, err := w.Write(testContext(t), text(value)...)
						if v != fence.Accepted {
							t.Errorf("%v: %v, %v", value, v, err)
						}
						want[value] = 1
					}
				}
				if found := s.committed("out"); !maps.Equal(found, want) {
					t.Errorf("in the log is %v, want %v", found, want)
				}
			})
		})
	}
}

// EndTxn is lost, or its answer, and the caller does not wait: Unknown, and Settle
// tells. Where the tenure has ended meanwhile, or somebody else has taken over, the
// verdict agrees with the log all the same.
func TestUnknownEnd(t *testing.T) {
	for _, what := range []loss{loseRequest, loseAnswer} {
		for _, then := range []string{"nothing", "lost", "taken over", "taken over and lost"} {
			t.Run(fmt.Sprint([]string{"", "request", "answer"}[what], " lost, then ", then), func(t *testing.T) {
				eachProtocol(t, func(t *testing.T, s *txnFixture) {
					w, g := s.writer(1)
					g.onDoubt = func(g *fakeGrant) { g.lose(ownership.ErrRefused) }
					many := make([]loss, 200)
					for i := range many {
						many[i] = loseRequest
					}
					many[0] = what
					s.net.next(kmsg.EndTxn, many...)
					ctx, cancel := context.WithCancelCause(testContext(t))
					go func() {
						for s.net.count(kmsg.EndTxn) < 3 {
							time.Sleep(time.Millisecond)
						}
						cancel(errors.New("no longer"))
					}()
					v, err := w.Write(ctx, text("a")...)
					if v != fence.Unknown || !errors.Is(err, ownership.ErrUnknown) {
						t.Fatal(v, err)
					}
					if strings.HasPrefix(then, "taken over") {
						heir := newFakeGrant(2, s.live())
						defer heir.lose(ownership.ErrClosed)
						if _, err := s.newFence(Config{}).TakeOverSlot(testContext(t), heir, "orders/0"); err != nil {
							t.Fatal(err)
						}
					}
					if strings.HasSuffix(then, "lost") {
						g.lose(fmt.Errorf("%w: out", ownership.ErrRefused))
					}
					s.net.next(kmsg.EndTxn)
					v, err = w.Settle(testContext(t), err)
					want := map[string]int{}
					if v == fence.Accepted {
						want["a"] = 1
					}
					if found := s.committed("out"); !maps.Equal(found, want) {
						t.Errorf("%v (%v), and in the log is %v", v, err, found)
					}
					mayCommit := then == "nothing" // or what was sent while the tenure was held
					if v == fence.Unknown || (v == fence.Accepted) != (mayCommit || what == loseAnswer) {
						t.Errorf("%v, %v", v, err)
					}
				})
			})
		}
	}
}

// With version 1, a late request opens an empty transaction after the commit. Its abort says nothing about the commit.
func TestAbortAfterLateRequestDeniesNoCommit(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn} {
		t.Run(key.Name(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
				w, g := s.writer(1)
				producer := w.producer.ProducerID
				s.net.next(key, loseAnswer)
				s.net.next(kmsg.EndTxn, append([]loss{loseAnswer}, slices.Repeat([]loss{loseRequest}, 200)...)...)
				ctx, cancel := context.WithTimeout(testContext(t), time.Second)
				defer cancel()
				verdict, unknown := w.Write(ctx, text("v")...)
				if verdict != fence.Unknown {
					t.Fatal(verdict, unknown)
				}
				_, err := s.newFence(Config{}).client.AddGroup(s.ctx(), producer, s.live()) // It stands for the late request.
				testutil.Must(t, err)
				g.lose(ownership.ErrClosed)
				s.net.next(kmsg.EndTxn)
				s.wantOneCopy(w.Settle(testContext(t), unknown))
			})
		})
	}
}

// An offset without records is told to end, and somebody else has taken over when that is
// asked for again. There is nothing in the log that could tell.
func TestUnknownEndOfAnOffset(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		s.net.next(kmsg.EndTxn, slices.Repeat([]loss{loseRequest}, 100)...)
		ctx, cancel := context.WithTimeout(testContext(t), time.Second)
		defer cancel()
		v, err := w.Commit(ctx, nil, &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders", Partition: 0}, Offset: 7, Epoch: -1, Metadata: ""})
		if v != fence.Unknown {
			t.Error(v, err)
		}
		heir := newFakeGrant(2, s.live())
		defer heir.lose(ownership.ErrClosed)
		if _, err := s.newFence(Config{}).TakeOverSlot(testContext(t), heir, "orders/0"); err != nil {
			t.Fatal(err)
		}
		s.net.next(kmsg.EndTxn)
		v, err = w.Settle(testContext(t), err)
		if v != fence.Unknown || !errors.Is(err, errNotInLog) {
			t.Error(v, err)
		}
	})
}

// Rule 3 of transactions: after a copy that was not answered, the next transaction is
// under another epoch.
func TestUnansweredRequestBumpsEpoch(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		for _, key := range []kmsg.Key{kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
			w, _ := s.writer(1)
			before := text("a")
			if v, err := w.Write(testContext(t), before...); v != fence.Accepted {
				t.Fatal(v, err)
			}
			s.net.next(key, loseAnswer)
			first := text("b")
			if v, err := w.Write(testContext(t), first...); v != fence.Accepted {
				t.Fatal(v, err)
			}
			if key == kmsg.TxnOffsetCommit && !s.fence.client.V2 { // The write itself is repeated under a new epoch.
				if first[0].ProducerEpoch == before[0].ProducerEpoch {
					t.Errorf("the write committed under epoch %d, which has unanswered offsets", first[0].ProducerEpoch)
				}
				continue
			}
			second := text("c")
			if v, err := w.Write(testContext(t), second...); v != fence.Accepted {
				t.Fatal(v, err)
			}
			if first[0].ProducerEpoch == second[0].ProducerEpoch && first[0].ProducerID == second[0].ProducerID {
				t.Errorf("%s: both transactions are under epoch %d", key.Name(), first[0].ProducerEpoch)
			}
		}
	})
}
