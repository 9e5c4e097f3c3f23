package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// strange are the codes that no broker answers to a request of a transaction, by what
// the protocol says of each. Whatever is added to it must be put here, or in codes.
var strange = []*kerr.Error{
	kerr.UnknownServerError, kerr.OffsetOutOfRange, kerr.InvalidFetchSize, kerr.StaleControllerEpoch, kerr.InconsistentGroupProtocol,
	kerr.InvalidSessionTimeout, kerr.TopicAlreadyExists, kerr.InvalidPartitions, kerr.InvalidReplicationFactor, kerr.InvalidReplicaAssignment,
	kerr.InvalidConfig, kerr.LogDirNotFound, kerr.DelegationTokenAuthDisabled, kerr.DelegationTokenNotFound, kerr.DelegationTokenOwnerMismatch,
	kerr.DelegationTokenRequestNotAllowed, kerr.DelegationTokenAuthorizationFailed, kerr.DelegationTokenExpired, kerr.InvalidPrincipalType,
	kerr.NonEmptyGroup, kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.TopicDeletionDisabled, kerr.StaleBrokerEpoch,
	kerr.MemberIDRequired, kerr.GroupMaxSizeReached, kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress, kerr.GroupSubscribedToTopic,
	kerr.ResourceNotFound, kerr.DuplicateResource, kerr.UnacceptableCredential, kerr.InconsistentVoterSet, kerr.InvalidUpdateVersion,
	kerr.FeatureUpdateFailed, kerr.PrincipalDeserializationFailure, kerr.SnapshotNotFound, kerr.PositionOutOfRange, kerr.DuplicateBrokerRegistration,
	kerr.BrokerIDNotRegistered, kerr.InconsistentClusterID, kerr.FetchSessionTopicIDError, kerr.IneligibleReplica, kerr.NewLeaderElected,
	kerr.OffsetMovedToTieredStorage, kerr.UnreleasedInstanceID, kerr.UnsupportedAssignor, kerr.MismatchedEndpointType, kerr.UnsupportedEndpointType,
	kerr.UnknownControllerID, kerr.UnknownSubscriptionID, kerr.TelemetryTooLarge, kerr.InvalidRegistration, kerr.InvalidRecordState,
	kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.FencedStateEpoch, kerr.InvalidVoterKey, kerr.DuplicateVoter, kerr.VoterNotFound,
	kerr.InvalidRegularExpression, kerr.StreamsInvalidTopology, kerr.StreamsInvalidTopologyEpoch, kerr.StreamsTopologyFenced,
	kerr.ShareSessionLimitReached, kerr.GroupDeletionFailed, kerr.StreamsTopologyDescriptionUpdateFailed, kerr.ControllerIDNotRegistered,
}

// known returns every code that this version of kerr knows.
func known() (list []*kerr.Error) {
	for c := -1; c < 1000; c++ {
		if e := kerr.TypedErrorForCode(int16(c)); e != nil && int(e.Code) == c {
			list = append(list, e)
		}
	}
	return list
}

// Every code has its meaning, or is known to mean nothing here; each says what to do.
func TestEveryCodeIsMapped(t *testing.T) {
	seen := map[*kerr.Error]bool{}
	for _, e := range strange {
		if _, ok := codes[e]; ok || seen[e] {
			t.Errorf("%s is here twice", e.Message)
		}
		seen[e] = true
		if notExecuted(checkCode("EndTxn", e.Code)) {
			t.Errorf("%s: that nothing was done is a guess", e.Message)
		}
	}
	for _, e := range known() {
		if _, ok := codes[e]; !ok && !seen[e] {
			t.Errorf("%s is not mapped", e.Message)
		}
		err := checkCode("Op", e.Code)
		if !errors.Is(err, e) || !strings.HasSuffix(err.Error(), meaningOf(e).remedy) || meaningOf(e).remedy == "" {
			t.Errorf("%s: %v", e.Message, err)
		}
	}
	if checkCode("Op", 0) != nil || meaningOfError(checkCode("Op", 32000)) != refused {
		t.Error("no error, or a code of the future")
	}
}

// fewCodes is for the race detector, which is slow and finds nothing that is of one
// code only.
var fewCodes bool

// Every code, as the answer to each request of a transaction, once: one verdict, which
// agrees with the log, comes with an error that says what to do, and is never Stale
// while the tenure is held.
func TestEveryCodeInEveryAnswer(t *testing.T) {
	for name, v := range protocols {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTxnStage(t, FenceConfig{}, kfake.MaxVersions(v))
				keys := []kmsg.Key{kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn}
				if !s.fence.v2 {
					keys = append(keys, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn)
				}
				var w *Writer
				want := map[string]int{}
				counts := map[fence.Verdict]int{}
				for _, key := range keys {
					for _, e := range known() {
						if fewCodes && e.Code%4 != 0 {
							continue
						}
						if w == nil || w.refusal() != nil {
							var g *fakeStanding
							w, g = s.writer(1)
							g.onDoubt, g.follow = (*fakeStanding).hold, s.live
						}
						h := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: e, Count: 1})
						if meaningOf(e).meaning == regrouped {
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
							t.Errorf("%s: the fault was met %d times", value, h.Hits())
						case v == fence.Accepted:
							want[value] = 1
						case v != fence.NotApplied:
							t.Errorf("%s: %v, %v", value, v, err)
						case !errors.Is(err, e) || !strings.Contains(err.Error(), meaningOf(e).remedy):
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

// What can be seen to be bad is refused before anything is sent, all of it at once;
// one caller's bad records are no other's.
func TestBadWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnStage(t, FenceConfig{MaxBatchBytes: 2000, Partitioner: kgo.ManualPartitioner()})
		w, g := s.writer(1)
		sent := s.net.count(kmsg.Produce)
		big := make([]byte, 3000)
		for _, c := range []struct {
			records []*kgo.Record
			want    []string
		}{
			{nil, []string{"records is none"}},
			{[]*kgo.Record{nil, {Topic: ""}, {Topic: "out", Value: big}, {Topic: "a b"}, {Topic: "out", Timestamp: time.Unix(-1, 0)}},
				[]string{"records[0]", "records[1].Topic", "records[2]", "records[3].Topic", "records[4].Timestamp"}},
			{[]*kgo.Record{{Topic: "out", Partition: 4}, {Topic: "out", Partition: -1}}, []string{"records[0].Partition", "records[1].Partition"}},
			{[]*kgo.Record{{Topic: "nowhere"}, {Topic: "out"}, {Topic: "nor-here"}}, []string{`"nowhere"`, `"nor-here"`}},
		} {
			v, err := w.Write(testContext(t), c.records...)
			if v != fence.NotApplied || !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%v, %v", v, err)
				continue
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("no %s in %v", want, err)
				}
			}
		}
		if n := s.net.count(kmsg.Produce); n != sent {
			t.Errorf("%d requests were sent", n-sent)
		}
		var none context.Context
		if _, err := w.Write(none, text("a")...); !errors.Is(err, ownership.ErrInvalid) { // bad input, too
			t.Error(err)
		}
		if _, err := w.Settle(testContext(t), errors.New("another")); !errors.Is(err, ownership.ErrInvalid) || !errors.Is(err, ownership.ErrUnknown) {
			t.Error(err)
		}
		g.driver.Doubt(errors.New("who knows"))
		if v, err := w.Write(testContext(t), text("a")...); v != fence.NotApplied || !errors.Is(err, ownership.ErrSuspect) {
			t.Error(v, err)
		}
		for _, cfg := range []FenceConfig{{TransactionTimeout: -1, MaxBatchBytes: -1}, {TransactionTimeout: time.Second + 1, MaxBatchBytes: 2 << 30}} {
			_, err := newFence(testContext(t), validConfig().withDefaults(), cfg, s.opts...)
			wantFaults(t, err, "FenceConfig.TransactionTimeout", "FenceConfig.MaxBatchBytes")
		}
	})
}

// The topic takes smaller batches than the fence makes: of those that share a
// transaction, only the one that is too large is refused.
func TestTooLargeForTheTopic(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnStage) {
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
		{ErrReassigned, true, true},
		{ownership.ErrReleased, false, true},
		{ownership.ErrClosed, false, true},
	} {
		g := newStanding(1, groupMeta{"m", 1})
		if c.end != nil {
			g.driver.Lose(c.end)
		}
		for m, want := range map[meaning]bool{fenced: c.fenced, outOfGroup: c.group} {
			if err := staleError("here", g.tenure(), m, ErrFenced); errors.Is(err, fence.ErrStale) != want {
				t.Errorf("ended by %v, meaning %d: %v", c.end, m, err)
			}
		}
		g.lose(ownership.ErrClosed)
	}
}

// A user who may not write, or not use the transactional ids, is told what to permit.
func TestNoPermissionToWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnStage(t, FenceConfig{})
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed})
		g := newStanding(1, s.live())
		defer g.lose(ownership.ErrClosed)
		if _, err := s.fence.takeOver(testContext(t), g, "orders/0"); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || !strings.Contains(err.Error(), "permit the user") {
			t.Error(err)
		}
		// An answer to the second copy is no word on the first.
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.NotCoordinator})
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed})
		if _, err := s.fence.takeOver(testContext(t), g, "orders/0"); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || !errors.Is(err, ownership.ErrUnknown) {
			t.Error(err)
		}
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout})
		if _, err := s.fence.takeOver(testContext(t), g, "orders/0"); !strings.Contains(fmt.Sprint(err), "FenceConfig.TransactionTimeout") {
			t.Error(err)
		}
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "out", Err: kerr.TopicAuthorizationFailed})
		w, err := s.fence.takeOver(testContext(t), g, "orders/0")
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
	w, at := &Writer{f: &Fence{}}, topicPartition{"work", 0}
	tx := &txn{calls: []*txnCall{{}, {mark: &offsetMark{at, 10, 1, ""}}, {mark: &offsetMark{at, 5, 1, ""}}, {}}}
	w.producer = &producer{}
	w.encode(tx)
	if tx.mark != (offsetMark{at, 10, 1, ""}) {
		t.Errorf("%+v", tx.mark)
	}
}

func TestPermanentErrorsArePromptAndShort(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnStage) {
		w, _ := s.writer(1)
		check := func(name string, n int, record func(i int) *kgo.Record) {
			records := make([]*kgo.Record, n)
			for i := range records {
				records[i] = record(i)
			}
			began := time.Now()
			v, err := w.Write(testContext(t), records...)
			if v != fence.NotApplied || !errors.Is(err, ownership.ErrInvalid) || len(err.Error()) > 2000 || time.Since(began) > time.Second {
				t.Errorf("%s: %v after %v: %.3000v", name, v, time.Since(began), err)
			}
		}
		huge, long := make([]byte, 10<<20), strings.Repeat("\x00", 1<<20)
		check("nil", 100_000, func(int) *kgo.Record { return nil })
		check("too large", 100_000, func(int) *kgo.Record { return &kgo.Record{Topic: "out", Value: huge} })
		check("bad names", 100, func(int) *kgo.Record { return &kgo.Record{Topic: long} })
		check("unknown topics", 100_000, func(i int) *kgo.Record { return &kgo.Record{Topic: fmt.Sprint("t", i)} })
		out := func(int) *kgo.Record { return &kgo.Record{Topic: "out"} }
		for _, code := range []*kerr.Error{kerr.MessageTooLarge, kerr.InvalidRecord} {
			s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: code, Count: 1})
			check(code.Message, 1, out)
		}
		if _, err := kadm.NewClient(s.member).DeleteTopic(testContext(t), "out"); err != nil {
			t.Fatal(err)
		}
		check("deleted topic", 1, out)
	})
}
