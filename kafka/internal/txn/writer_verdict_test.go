package txn

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// knownCodes returns every code that this version of kerr knows.
func knownCodes() (list []*kerr.Error) {
	for c := -1; c < 1000; c++ {
		if e := kerr.TypedErrorForCode(int16(c)); e != nil && int(e.Code) == c {
			list = append(list, e)
		}
	}
	return list
}

// raceDetector shortens exhaustive tests, which are slow under -race.
var raceDetector bool

// Every code, as the answer to each request of a transaction, once: one verdict, which
// agrees with the log, comes with an error that says what to do, and is never Stale
// while the tenure is held.
func TestEveryCodeInEveryAnswer(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, v := range kafkatest.Protocols {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTxnFixture(t, Config{}, kfake.MaxVersions(v))
				keys := []kmsg.Key{kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn}
				if !s.fence.client.V2 {
					keys = append(keys, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn)
				}
				var w *Writer
				want := map[string]int{}
				counts := map[fence.Verdict]int{}
				for _, key := range keys {
					for _, e := range knownCodes() {
						if raceDetector && e.Code%4 != 0 {
							continue
						}
						if w == nil || w.queue.Err() != nil {
							var g *fakeGrant
							w, g = s.writer(1)
							g.onDoubt, g.follow = (*fakeGrant).hold, s.live
						}
						h := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: e, Count: 1})
						if txnclient.Classify(e) == txnclient.StaleGeneration {
							go func() {
								for h.Hits() == 0 {
									time.Sleep(time.Millisecond)
								}
								s.rebalance()
							}()
						}
						value := fmt.Sprint(key.Name(), " ", e.Message)
						v, err := w.Write(testContext(t), text(value)...)
						counts[v]++
						switch {
						case h.Hits() != 1:
							t.Errorf("%s: the fault was met %d times; the write returned %v, %v", value, h.Hits(), v, err)
						case v == fence.Accepted:
							want[value] = 1
						case v != fence.NotApplied:
							t.Errorf("%s: %v, %v", value, v, err)
						case !errors.Is(err, e) || !strings.Contains(err.Error(), strings.TrimPrefix(txnclient.CodeError("", e.Code).Error(), ": "+e.Error())):
							t.Errorf("%s: the error is %v", value, err)
						}
						h.Remove()
					}
				}
				got := s.committed("out")
				for value := range got {
					if want[value] != got[value] {
						t.Errorf("%s: in the log %d times, accepted %d times", value, got[value], want[value])
					}
				}
				for value := range want {
					if got[value] != 1 {
						t.Errorf("%s was accepted, and is in the log %d times", value, got[value])
					}
				}
				if counts[fence.Accepted] == 0 || counts[fence.NotApplied] == 0 {
					t.Error(counts)
				}
			})
		})
	}
}

// The topic takes smaller batches than the fence makes: of those that share a
// transaction, only the one that is too large is refused.
func TestTooLargeForTheTopic(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		s.c.ControlKey(int16(kmsg.Produce), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			req := kreq.(*kmsg.ProduceRequest)
			if len(req.Topics[0].Partitions[0].Records) < 5000 {
				return nil, nil, false
			}
			s.c.KeepControl()
			resp := req.ResponseKind().(*kmsg.ProduceResponse)
			for _, rt := range req.Topics {
				st := kmsg.NewProduceResponseTopic()
				st.Topic = rt.Topic
				for _, rp := range rt.Partitions {
					sp := kmsg.NewProduceResponseTopicPartition()
					sp.Partition = rp.Partition
					if len(rp.Records) >= 5000 {
						sp.ErrorCode = kerr.MessageTooLarge.Code
					}
					st.Partitions = append(st.Partitions, sp)
				}
				resp.Topics = append(resp.Topics, st)
			}
			return resp, nil, true
		})
		verdicts := make(chan error, 20)
		for i := range 20 {
			go func() {
				r := &kgo.Record{Topic: "out", Key: []byte("k"), Value: fmt.Append(nil, i)}
				if i == 7 {
					r.Value = make([]byte, 5000)
				}
				_, err := w.Write(testContext(t), r)
				if (err != nil) != (i == 7) || i == 7 && !errors.Is(err, kerr.MessageTooLarge) {
					verdicts <- fmt.Errorf("write %d: %w", i, err)
					return
				}
				verdicts <- nil
			}()
		}
		for range 20 {
			if err := <-verdicts; err != nil {
				t.Error(err)
			}
		}
		if got := s.committed("out"); len(got) != 19 {
			t.Errorf("%d are in the log", len(got))
		}
	})
}

// A refusal is stale if the tenure was ended by others, or by the clock while it slept.
func TestStaleByHowTheTenureEnded(t *testing.T) {
	for _, c := range []struct {
		end           error // nil: it has not ended
		fenced, group bool
	}{
		{nil, false, false},
		{ownership.ErrRefused, true, true},
		{ownership.ErrExpired, true, true},
		{mode.ErrReassigned, true, true},
		{ownership.ErrReleased, false, true},
		{ownership.ErrClosed, false, true},
	} {
		g := newFakeGrant(1, txnclient.GroupMeta{Member: "m", Generation: 1})
		if c.end != nil {
			g.driver.Lose(c.end)
		}
		for m, want := range map[txnclient.Class]bool{txnclient.Fenced: c.fenced, txnclient.Evicted: c.group} {
			if err := StaleError("here", g.Tenure(), m, ErrFenced); errors.Is(err, fence.ErrStale) != want {
				t.Errorf("ended by %v, meaning %d: %v", c.end, m, err)
			}
		}
		g.lose(ownership.ErrClosed)
	}
}

// A user who may not write, or not use the transactional ids, is told what to permit.
func TestNoPermissionToWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed})
		g := newFakeGrant(1, s.live())
		defer g.lose(ownership.ErrClosed)
		if _, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0"); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || !strings.Contains(err.Error(), "grant the ACL") {
			t.Error(err)
		}
		// An answer to the second copy is no word on the first.
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.NotCoordinator})
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed})
		if _, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0"); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || !errors.Is(err, ownership.ErrUnknown) {
			t.Error(err)
		}
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout})
		if _, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0"); !strings.Contains(fmt.Sprint(err), "FenceConfig.TransactionTimeout") {
			t.Error(err)
		}
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "out", Err: kerr.TopicAuthorizationFailed})
		w, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0")
		if err != nil {
			t.Fatal(err)
		}
		if v, err := w.Write(testContext(t), text("a")...); v != fence.NotApplied || !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Error(v, err)
		}
	})
}

// Writes that are made at once come into a transaction in any order: the highest offset goes
// with all of them.
func TestOffsetOfATransaction(t *testing.T) {
	w, at := &Writer{f: &Fence{}}, txnclient.TopicPartition{Topic: "work", Partition: 0}
	tx := newTxn(newPart(w, []*writeCall{{}, {Value: write{offset: &txnclient.Commit{TopicPartition: at, Offset: 10, Epoch: 1, Metadata: ""}}}, {Value: write{offset: &txnclient.Commit{TopicPartition: at, Offset: 5, Epoch: 1, Metadata: ""}}}, {}}))
	w.producer = &producer{}
	w.encode(tx)
	if len(tx.offsets) != 1 || !reflect.DeepEqual(tx.offsets[0], txnclient.Commit{TopicPartition: at, Offset: 10, Epoch: 1, Metadata: ""}) {
		t.Errorf("%+v", tx.offsets)
	}
}

func TestEvictedWriterAborts(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		g.onDoubt = func(g *fakeGrant) { g.lose(ownership.ErrRefused) }
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.UnknownMemberID, Count: -1})
		before := s.net.count(kmsg.InitProducerID)
		if v, err := w.Write(s.ctx(), text("old")...); v != fence.Stale {
			t.Errorf("%v: %v", v, err)
		}
		if s.net.count(kmsg.EndTxn) == 0 && s.net.count(kmsg.InitProducerID) == before {
			t.Error("the transaction was left open")
		}
	})
}
