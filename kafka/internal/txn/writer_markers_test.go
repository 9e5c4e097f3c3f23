package txn

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// markerFixture lets partition 0 of "out" report a transaction as open. kfake never skips a marker, so
// TestSkippedMarkers in integration/kafka checks the effect on consumers.
type markerFixture struct {
	*txnFixture
	w *Writer

	mu       sync.Mutex
	open     []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	late     bool     // The marker arrives while the coordinator handles InitProducerID or DescribeTransactions.
	unlisted bool     // The leader does not tell its last stable offset.
	events   []string // The records, commits and aborts since the partition began to report it.
}

// markerWriter returns a Writer that takes the brokers for Kafka 4.3.
func (s *txnFixture) markerWriter() *Writer {
	s.upgradeBrokers()
	s.fence = s.newFence(Config{Partitioner: kgo.ManualPartitioner()})
	w, _ := s.writer(1)
	return w
}

// upgradeBrokers makes the brokers describe themselves as Kafka 4.3.
func (s *txnFixture) upgradeBrokers() {
	versions, err := kclient.APIVersionsRequest().RequestWith(s.ctx(), s.member)
	testutil.Must(s.t, err)
	for i, key := range versions.ApiKeys {
		if key.ApiKey == kmsg.DescribeLogDirs.Int16() {
			versions.ApiKeys[i].MaxVersion = 5
		}
	}
	s.c.ControlKey(kmsg.ApiVersions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.c.KeepControl()
		resp := *versions
		resp.Version = req.GetVersion()
		return &resp, nil, true
	})
}

func withMarkers(t *testing.T, test func(t *testing.T, m *markerFixture)) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		m := &markerFixture{txnFixture: s, w: s.markerWriter()}
		s.c.Control(m.observe)
		test(t, m)
	})
}

func (m *markerFixture) observe(request kmsg.Request) (kmsg.Response, error, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch req := request.(type) {
	case *kmsg.ProduceRequest:
		m.events = append(m.events, "records")
	case *kmsg.EndTxnRequest:
		m.events = append(m.events, map[bool]string{true: "commit", false: "abort"}[req.Commit])
		m.open = slices.DeleteFunc(m.open, func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
			return p.ProducerID == req.ProducerID
		})
	case *kmsg.InitProducerIDRequest, *kmsg.DescribeTransactionsRequest:
		if m.late {
			m.open = nil
		}
	case *kmsg.ListOffsetsRequest:
		if req.IsolationLevel == 1 && len(m.open) > 0 {
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			partitions := []kmsg.ListOffsetsResponseTopicPartition{{Offset: m.open[0].CurrentTxnStartOffset}}
			if m.unlisted {
				partitions[0] = kmsg.ListOffsetsResponseTopicPartition{Offset: math.MaxInt64, ErrorCode: kerr.OffsetNotAvailable.Code}
			}
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "out", Partitions: partitions}}
			m.c.KeepControl()
			return resp, nil, true
		}
	case *kmsg.DescribeProducersRequest:
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		partitions := []kmsg.DescribeProducersResponseTopicPartition{{ActiveProducers: m.open}}
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "out", Partitions: partitions}}
		m.c.KeepControl()
		return resp, nil, true
	}
	return nil, nil, false
}

// skip makes the partition report an open transaction that starts with r.
func (m *markerFixture) skip(r *kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events = nil
	m.open = append(m.open, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
		ProducerID: r.ProducerID, ProducerEpoch: int32(r.ProducerEpoch), CurrentTxnStartOffset: r.Offset,
	})
}

func (m *markerFixture) commit() *kgo.Record {
	r := &kgo.Record{Topic: "out"}
	if _, err := m.w.Write(m.ctx(), r); err != nil {
		m.t.Fatal(err)
	}
	return r
}

// abort returns the position of an aborted record that follows a committed one.
func (m *markerFixture) abort() *kgo.Record {
	r := m.commit()
	synctest.Wait()
	r.ProducerEpoch = m.w.producer.Epoch
	r.Offset += 2
	m.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord})
	if v, err := m.w.Write(m.ctx(), &kgo.Record{Topic: "out"}); v != fence.NotApplied {
		m.t.Fatal(v, err)
	}
	return r
}

// markerChecks are the requests that can confirm a marker.
var markerChecks = []kmsg.Key{kmsg.ListOffsets, kmsg.DescribeProducers}

func (s *txnFixture) checks() int {
	return s.net.count(kmsg.ListOffsets) + s.net.count(kmsg.DescribeProducers)
}

// wantEvents also checks that the process has stopped asking for markers.
func (m *markerFixture) wantEvents(want ...string) {
	m.t.Helper()
	time.Sleep(10 * time.Second)
	requests := m.checks()
	time.Sleep(time.Minute)
	if later := m.checks() - requests; later > 0 {
		m.t.Errorf("an idle Writer sent %d more requests", later)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(m.events, want) {
		m.t.Errorf("the brokers received %v, want %v", m.events, want)
	}
}

func TestFirstMarkerAfterAnUpgradeIsReplaced(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		s.fence = s.newFence(Config{Partitioner: kgo.ManualPartitioner()})
		m := &markerFixture{txnFixture: s}
		m.w, _ = s.writer(1)
		s.c.Control(m.observe)
		m.commit()
		time.Sleep(5 * time.Second)
		if n := s.checks(); n > 0 {
			t.Errorf("%d checks of markers before the upgrade", n)
		}
		s.upgradeBrokers()
		s.net.next(kmsg.EndTxn, loseRequest) // The coordinator restarts.
		m.skip(m.commit())
		m.wantEvents("commit")
	})
}

func TestSkippedMarkerIsReplacedWithItsOutcome(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.skip(m.commit())
		m.wantEvents("commit")
		m.skip(m.abort())
		m.wantEvents("abort")

		committed := m.commit()
		m.abort()
		m.skip(committed)
		m.wantEvents("commit")
	})
}

func TestSkippedMarkerIsReplacedBeforeTheNextWrite(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.skip(m.abort())
		m.commit()
		m.wantEvents("abort", "records", "commit")
	})
}

func TestSkippedMarkerIsReplacedAfterATakeover(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		aborted := m.abort()
		m.w, _ = m.writer(2)
		m.skip(aborted)
		m.wantEvents("abort")
	})
}

func TestFailedTakeoverConfirmsNoMarker(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.skip(m.abort())
		m.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed})
		w := newWriter(m.fence, m.w.g, m.w.txnID)
		if _, err := w.install(m.ctx(), m.fence.producers.get(w.txnID), noLimit); err == nil {
			t.Fatal("the takeover has succeeded")
		}
		time.Sleep(markerPause) // The background check runs before installWriter would end w.
		m.writer(2)
		m.wantEvents("abort")
	})
}

func TestFormerOwnersRecordsAreNotAborted(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		foreign := m.abort()
		foreign.ProducerEpoch--
		m.skip(foreign)
		m.wantEvents()
	})
}

func TestUnconfirmedMarkerBlocksOnlyItsPartition(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w := s.markerWriter()
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		outage := s.c.Fault(kfake.Fault{Keys: markerChecks, Partitions: []int32{0}, Err: kerr.NotLeaderForPartition, Count: -1})
		time.Sleep(markerPause)
		if v, err := w.Write(s.ctx(), &kgo.Record{Topic: "out"}); v != fence.NotApplied || !errors.Is(err, kerr.NotLeaderForPartition) {
			t.Error(v, err)
		}
		wantAccepted(t, w, &kgo.Record{Topic: "out", Partition: 1})

		outage.Remove()
		s.c.Fault(kfake.Fault{Keys: markerChecks, Err: kerr.TopicAuthorizationFailed, Count: -1})
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
	})
}

func TestBusyPartitionNeedsNoConfirmation(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		for range 20 {
			m.commit()
			time.Sleep(markerDelay / 2)
		}
		if n := m.checks(); n > 0 {
			t.Errorf("the Writer sent %d requests", n)
		}
	})
}

func TestProducersAreDescribedOnlyIfAMarkerMayBeMissing(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		wantDescribed := func(want int, when string) {
			t.Helper()
			before := m.net.count(kmsg.DescribeProducers)
			time.Sleep(10 * time.Second)
			if n := m.net.count(kmsg.DescribeProducers) - before; n != want || !m.w.producer.markers.empty() {
				t.Errorf("%s: %d requests, want %d and a confirmed marker", when, n, want)
			}
		}
		other := m.w.producer.ID + 1
		m.commit()
		wantDescribed(0, "without an open transaction")

		m.skip(&kgo.Record{ProducerID: other, Offset: m.commit().Offset + 1})
		wantDescribed(0, "before another producer's open transaction")
		m.commit()
		wantDescribed(1, "behind another producer's open transaction")
		m.wantEvents("records", "commit")
	})
}

func TestMarkerIsCheckedWithoutALastStableOffset(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.unlisted = true
		m.skip(m.commit())
		m.wantEvents("commit")
	})
}

func TestTransactionEndsWhenAMarkerMayBeSkipped(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w := s.markerWriter()
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		outage := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce, kmsg.ListOffsets, kmsg.DescribeProducers}, Err: kerr.LeaderNotAvailable, Count: -1})
		before := s.net.count(kmsg.Produce)
		time.AfterFunc(5*time.Second, func() { outage.Remove() })
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		if n := s.net.count(kmsg.Produce) - before; n != 2 {
			t.Errorf("%d Produce requests, want one during the outage and one after it", n)
		}
	})
}

func TestFormerOwnerReplacesNoMarker(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.skip(m.commit())
		synctest.Wait()
		m.w.producer.needsEpoch = true
		inits := m.net.count(kmsg.InitProducerID)
		m.w.g.(*fakeGrant).driver.Doubt(errors.New("no renewal"))
		time.Sleep(time.Minute)
		if n := m.net.count(kmsg.InitProducerID) - inits; n > 0 {
			t.Errorf("a Suspect tenure sent %d InitProducerID requests", n)
		}
		m.w.g.(*fakeGrant).hold()
		m.wantEvents("commit")
	})
}

func TestSilentLeaderDelaysNoOtherWrite(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w := s.markerWriter()
		wantAccepted(t, w, &kgo.Record{Topic: "out"})
		silence := newGate(s.c, nil, markerChecks...)
		silence.close()
		defer silence.open()
		time.Sleep(markerPause)
		if s.checks() == 0 || !w.producer.turn.TryLock() {
			t.Fatal("the Writer has not asked for its marker, or holds the producer's turn meanwhile")
		}
		w.producer.turn.Unlock()
	})
}

// lastOfItsID commits a record, after which the producer has used up its epochs and got another id.
func (m *markerFixture) lastOfItsID() *kgo.Record {
	p := m.w.producer
	for p.Epoch < math.MaxInt16-1 {
		next, err := m.fence.client.InitProducer(m.t.Context(), txnclient.ProducerID{TxnID: p.TxnID, ID: -1, Epoch: -1}, p.timeout)
		testutil.Must(m.t, err)
		p.set(next)
	}
	r := m.commit()
	synctest.Wait()
	p.needsEpoch = true // With version 1, a commit keeps the epoch.
	return r
}

func TestMarkerOfAFormerProducerIDIsChecked(t *testing.T) {
	testutil.FullOnly(t)
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		skipped := m.lastOfItsID()
		m.skip(skipped)
		if next := m.commit(); next.ProducerID == skipped.ProducerID {
			t.Fatal("the producer id has not changed")
		}
		m.wantEvents("records", "commit")
		if n := m.verdict.Heard(fmt.Sprintf("the committed records at offset %d block consumers", skipped.Offset)); n != 1 {
			t.Errorf("the marker was reported %d times: %q", n, m.verdict.Texts)
		}
	})
}

func TestLateMarkerOfAFormerProducerIDIsNotReported(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		r := &kgo.Record{ProducerID: m.w.producer.ID + 1}
		m.late = true
		m.skip(r)
		tx := &transaction{outcome: ownership.Applied, writesSent: true, producer: txnclient.ProducerID{ID: r.ProducerID}}
		tx.batches = []*txnclient.Batch{{TopicPartition: txnclient.TopicPartition{Topic: "out"}, Records: []*kgo.Record{r}}}
		m.w.expectMarkers(tx)
		m.wantEvents()
		if m.verdict.Heard("has no marker") > 0 {
			t.Errorf("reports: %q", m.verdict.Texts)
		}
	})
}

func TestRefusedMarkerCheckWarnsOnceAndAsksRarely(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.UnsupportedVersion} {
		eachProtocol(t, func(t *testing.T, s *txnFixture) {
			w := s.markerWriter()
			requestsFor := func(writes int) int {
				before := s.checks()
				for i := range writes {
					wantAccepted(t, w, &kgo.Record{Topic: "out", Partition: int32(i % 4)})
					time.Sleep(markerPause)
				}
				return s.checks() - before
			}
			denied := s.c.Fault(kfake.Fault{Keys: markerChecks, Err: refusal, Count: -1})
			if n := requestsFor(150); n > 1+5 { // The first check has both requests.
				t.Errorf("%d refused requests in 5 minutes", n)
			}
			if n := s.verdict.Heard("needs the ACL Read"); n != 1 {
				t.Errorf("%d warnings: %q", n, s.verdict.Texts)
			}

			denied.Remove()
			time.Sleep(refusalRetry)
			if n := requestsFor(10); n < 10 {
				t.Errorf("%d of 10 markers were checked after the ACL was granted", n)
			}
		})
	}
}

func TestMarkerThatArrivesBeforeItsReplacementIsNotReported(t *testing.T) {
	withMarkers(t, func(t *testing.T, m *markerFixture) {
		m.skip(m.commit())
		m.mu.Lock()
		m.late = true
		m.mu.Unlock()
		time.Sleep(time.Minute)
		if m.verdict.Heard("has no marker") > 0 {
			t.Errorf("reports: %q", m.verdict.Texts)
		}
	})
}
