package txn

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestSharedTransactionCommitsEveryOffset(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		s.wantShared(0, 1, 2, 3)
		commits := s.wantShared(0, 1, 2, 3)
		offsets, err := kadm.NewClient(s.member).FetchOffsets(s.ctx(), "payments")
		testutil.Must(t, err)
		for i, c := range commits {
			if o, _ := offsets.Lookup("orders", int32(i)); o.At != 2 {
				t.Errorf("partition %d has committed offset %d, want 2", i, o.At)
			}
			if c.record.Offset != 2 { // It follows a record and a marker.
				t.Errorf("the record of partition %d has offset %d, want 2", i, c.record.Offset)
			}
		}
	})
}

// Without an offset in the transaction, only the takeover of the partition's own id can stop a write.
func TestWriteWithoutOffsetIsNotShared(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		for range maxCarriers {
			s.wantShared(0, 1, 2, 3)
		}
		s.takeOverElsewhere(3)
		if v, err := s.writers[3].Write(s.ctx(), text("late")...); !errors.Is(err, ErrFenced) {
			t.Errorf("got %v (%v), want ErrFenced", v, err)
		}
	})
}

func TestPartDoesNotBorrowAGeneration(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		current := s.rebalance()
		for _, g := range s.grants[:3] {
			g.set(current)
		}
		commits := s.startAll()
		s.want(fence.Accepted, commits[:3]...)
		time.Sleep(time.Second)
		s.grants[3].lose(mode.ErrReassigned)
		s.want(fence.Stale, commits[3])
	})
}

func TestEndedPartIsLeftOut(t *testing.T) {
	for name, end := range map[string]func(*fakeGrant){
		"lost": func(g *fakeGrant) { g.lose(mode.ErrReassigned) },
		"held again": func(g *fakeGrant) {
			g.driver.Doubt(kerr.ProducerFenced) // The carrier must not take this error for its own.
			g.hold()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSharing(t, func(t *testing.T, s *sharingFixture) {
				offsets := s.hold(kmsg.TxnOffsetCommit)
				commits := s.startAll()
				end(s.grants[3])
				offsets.open()
				s.want(fence.NotApplied, commits[3])
				s.want(fence.Accepted, commits[:3]...)
			})
		})
	}
}

// In a shutdown, an idle carrier is released before the other partitions have committed.
func TestReleaseOfTheCarrierAbortsNothing(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		for range maxCarriers {
			s.wantShared(0, 1, 2, 3)
		}
		busy := s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.ConcurrentTransactions}, kmsg.TxnOffsetCommit)
		ends := s.net.count(kmsg.EndTxn)
		commits := s.start(1, 2)
		testutil.Must(t, busy.Wait(s.ctx(), 1))
		s.grants[0].lose(ownership.ErrClosed)
		busy.Remove()
		s.want(fence.Accepted, commits...)
		if n := s.net.count(kmsg.EndTxn) - ends; n != 1 {
			t.Errorf("%d transactions have ended, want 1", n)
		}
	})
}

func TestLostCarrierTakesNoNewEpoch(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		for range maxCarriers {
			s.wantShared(0, 1, 2, 3)
		}
		time.Sleep(s.fence.cfg.TransactionTimeout + time.Second) // The carrier now needs a new epoch.
		busy := s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.CoordinatorLoadInProgress}, kmsg.InitProducerID)
		commits := s.start(1, 2)
		testutil.Must(t, busy.Wait(s.ctx(), 1))
		s.grants[0].lose(mode.ErrReassigned)
		s.want(fence.Accepted, commits...)
		if n := busy.Hits(); n != 1 {
			t.Errorf("%d requests for an epoch, want only the one before the loss", n)
		}
	})
}

func TestCallerLeavesSharedTransaction(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		offsets := s.hold(kmsg.TxnOffsetCommit)
		commits := s.startAll()
		commits[0].cancel()
		s.want(fence.Unknown, commits[0])
		offsets.open()
		s.want(fence.Accepted, commits[1:]...)
		if v, err := s.writers[0].Settle(s.ctx(), commits[0].err); v != fence.NotApplied {
			t.Errorf("settled as %v: %v", v, err)
		}
	})
}

func TestTakeoverOfTheCarrierFailsNoOtherPart(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		s.takeOverElsewhere(0)
		commits := s.startAll()
		s.want(fence.NotApplied, commits[0])
		s.want(fence.Accepted, commits[1:]...)
		if !errors.Is(commits[0].err, ErrFenced) || s.grants[0].doubted() != 1 || s.grants[1].doubted() != 0 {
			t.Errorf("%v; the carrier was Suspect %d times, and another part %d times", commits[0].err, s.grants[0].doubted(), s.grants[1].doubted())
		}
	})
}

func TestFailingOutputHoldsUpOnlyItsPart(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.InvalidRecord, kerr.CorruptMessage, kerr.NotEnoughReplicas} {
		t.Run(refusal.Message, func(t *testing.T) {
			withSharing(t, func(t *testing.T, s *sharingFixture) {
				fault := s.fail(kfake.Fault{Partitions: []int32{0}, Err: refusal}, kmsg.Produce)
				began := time.Now()
				commits := s.startAll()
				s.want(fence.Accepted, commits[1:]...)
				if took := time.Since(began); took > 2*s.fence.client.Timeout {
					t.Errorf("the other parts waited for %v", took)
				}
				if offset := commits[1].record.Offset; offset > 2 { // One aborted copy and its marker can precede it.
					t.Errorf("another part was aborted more than once: its offset is %d", offset)
				}
				s.want(fence.NotApplied, commits[0])
				if !errors.Is(commits[0].err, refusal) {
					t.Errorf("got %v, want %v", commits[0].err, refusal)
				}

				time.Sleep(time.Minute)
				again := s.startAll()
				s.want(fence.Accepted, again[1:]...)
				s.want(fence.NotApplied, again[0])
				if gap := again[1].record.Offset - commits[1].record.Offset; gap != 2 {
					t.Errorf("the repeated failure aborted another part's records: its offset rose by %d", gap)
				}

				fault.Remove()
				time.Sleep(time.Minute)
				s.want(fence.Accepted, s.start(0)...)
				s.wantShared(0, 1, 2, 3)
			})
		})
	}
}

func TestRefusedOffsetFailsOnlyItsPart(t *testing.T) {
	for _, fault := range []kfake.Fault{{Err: kerr.UnknownTopicOrPartition, Count: 1}, {Err: kerr.TopicAuthorizationFailed, Count: -1}} {
		t.Run(fault.Err.Message, func(t *testing.T) {
			withSharing(t, func(t *testing.T, s *sharingFixture) {
				fault.Keys = []kmsg.Key{kmsg.TxnOffsetCommit}
				fault.Partitions = []int32{2}
				fault.When = func(kmsg.Request) bool { return s.net.count(kmsg.TxnOffsetCommit) < 100 } // Endless retries fail the test.
				s.c.Fault(fault)
				commits := s.startAll()
				s.want(fence.NotApplied, commits[2])
				s.want(fence.Accepted, commits[0], commits[1], commits[3])
			})
		})
	}
}

// A caller could move a batch to its dead letters because of ErrInvalid.
func TestWithdrawnPartDoesNotGetAnothersError(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		defer s.fail(kfake.Fault{Partitions: []int32{0}, Err: kerr.InvalidRecord}, kmsg.Produce).Remove()
		aborts := s.fail(kfake.Fault{Err: kerr.ConcurrentTransactions}, kmsg.EndTxn, kmsg.InitProducerID)
		commits := s.start(0, 1)
		testutil.Must(t, aborts.Wait(s.ctx(), 1))
		commits[1].cancel()
		s.want(fence.NotApplied, commits[1])
		if errors.Is(commits[1].err, ownership.ErrInvalid) {
			t.Error(commits[1].err)
		}
		aborts.Remove()
		s.want(fence.NotApplied, commits[0])
	})
}

func TestEveryPartSettlesAnUnknownOutcome(t *testing.T) {
	for first, want := range map[loss]fence.Verdict{loseAnswer: fence.Accepted, loseRequest: fence.NotApplied} {
		t.Run(want.String(), func(t *testing.T) {
			withSharing(t, func(t *testing.T, s *sharingFixture) {
				s.net.next(kmsg.EndTxn, append([]loss{first}, slices.Repeat([]loss{loseRequest}, 1000)...)...)
				commits := s.startAll()
				time.Sleep(time.Second)
				for _, c := range commits {
					c.cancel()
				}
				s.want(fence.Unknown, commits...)
				s.grants[3].lose(mode.ErrReassigned)
				time.Sleep(5 * time.Second)
				s.net.next(kmsg.EndTxn)
				s.committed("out") // It waits for the transaction, which must end without a caller.
				for i, c := range commits {
					c.verdict, c.err = s.writers[i].Settle(s.ctx(), c.err)
				}
				s.want(want, commits...)
			})
		})
	}
}

// The final read of the output fails if the first transaction stays open.
func TestAbortOfSharedTransactionOutlastsAnOutage(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		offsets := s.hold(kmsg.TxnOffsetCommit)
		outage := s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.CoordinatorLoadInProgress}, kmsg.EndTxn, kmsg.InitProducerID)
		commits := s.startAll()
		s.grants[3].lose(mode.ErrReassigned)
		offsets.open()
		s.want(fence.Accepted, commits[:3]...)
		outage.Remove()
	})
}

// One broker fails. The carrier's output gets a new leader, but another output keeps the carrier's transaction from ending.
func TestBlockedCarrierContinuesUnderANewLeader(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		failover := s.fail(kfake.Fault{Partitions: []int32{0}, Err: kerr.NotEnoughReplicas}, kmsg.Produce)
		blocked := s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.ConcurrentTransactions}, kmsg.EndTxn, kmsg.InitProducerID)
		commits := s.startAll()
		s.want(fence.Accepted, commits[1:]...)
		produced := s.net.count(kmsg.Produce)
		time.Sleep(9 * time.Second)
		if n := s.net.count(kmsg.Produce) - produced; n > 0 {
			t.Errorf("%d requests to the failing output could have blocked other ids", n)
		}
		testutil.Must(t, s.c.MoveTopicPartition("out", 0, (s.c.LeaderFor("out", 0)+1)%3))
		failover.Remove()
		moved := time.Now()
		s.want(fence.Accepted, commits[0])
		if took := time.Since(moved); took > 2*s.fence.client.Timeout {
			t.Errorf("the carrier waited for %v after the failover", took)
		}
		blocked.Remove()
	})
}

func TestIsolatedWriterWithABlockedIDSharesAgain(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		isolated := s.writers[0]
		isolated.isolation.begin(time.Hour)
		isolated.producer.needsEpoch = true
		s.fail(kfake.Fault{TxnID: isolated.txnID, Err: kerr.ConcurrentTransactions}, kmsg.InitProducerID)
		s.wantShared(1, 2) // Now there is another carrier.
		commit := s.start(0)[0]
		time.AfterFunc(3*s.fence.client.Timeout, commit.cancel)
		s.want(fence.Accepted, commit)
	})
}

// The failures concern no output, so the carrier's part can move to another id.
func TestBlockedCarrierSharesAgain(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		failover := s.fail(kfake.Fault{Err: kerr.CoordinatorLoadInProgress}, kmsg.TxnOffsetCommit)
		blocked := s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.ConcurrentTransactions}, kmsg.EndTxn, kmsg.InitProducerID)
		commits := s.startAll()
		time.Sleep(9 * time.Second)
		failover.Remove()
		recovered := time.Now()
		s.want(fence.Accepted, commits...)
		if took := time.Since(recovered); took > 2*s.fence.client.Timeout {
			t.Errorf("the carrier waited for %v after the failover", took)
		}
		blocked.Remove()
	})
}

// Writer 2 has never been a carrier, and has nothing to commit when the only carrier's id becomes unavailable.
func TestIdleWriterCarriesForAnUnavailableID(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		s.wantShared(0, 2)
		time.Sleep(s.fence.cfg.TransactionTimeout + time.Second) // The next transaction needs a new epoch.
		s.fail(kfake.Fault{TxnID: s.writers[0].txnID, Err: kerr.CoordinatorNotAvailable}, kmsg.InitProducerID)
		commit := s.start(0)[0]
		time.AfterFunc(2*s.fence.client.Timeout, commit.cancel)
		s.want(fence.Accepted, commit)
	})
}

func TestStuckSharedTransactionsDoNotBlockOthers(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		var stuck []*testCommit
		var outages []*kfake.FaultHandle
		for i := range maxSharedInFlight {
			outages = append(outages, s.fail(kfake.Fault{TxnID: s.writers[i].txnID, Err: kerr.CoordinatorLoadInProgress}, kmsg.EndTxn))
			stuck = append(stuck, s.start(i)...)
		}
		s.want(fence.Accepted, s.start(3)...)
		for _, outage := range outages {
			outage.Remove()
		}
		s.want(fence.Accepted, stuck...)
	})
}

func TestIdleTransactionalIDIsRenewed(t *testing.T) {
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		time.Sleep(s.fence.cfg.TransactionTimeout + time.Second)
		inits := s.net.count(kmsg.InitProducerID)
		expired := func(kmsg.Request) bool { return s.net.count(kmsg.InitProducerID) == inits }
		s.fail(kfake.Fault{Err: kerr.InvalidProducerIDMapping, When: expired}, kmsg.EndTxn)
		s.wantShared(0, 1, 2, 3)
	})
}

// The brokers cannot end the id's last transaction, for example because another partition's output is unavailable.
func TestWaitForAnEpochIsReported(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		hook := &verdictHook{}
		s.fence.hooks = ownership.Hooks{hook}
		w, _ := s.writer(1)
		w.producer.needsEpoch = true
		outage := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ConcurrentTransactions, Count: -1})
		time.AfterFunc(20*time.Second, outage.Remove)
		_, err := w.Write(s.ctx(), text("delayed")...)
		testutil.Must(t, err)
		if n := hook.Heard("in-sync replicas of the output"); n != 1 {
			t.Errorf("%d reports, want 1", n)
		}
	})
}

func TestSharedTransactionFitsQuotaAndNetwork(t *testing.T) {
	const partBytes = 256 << 10
	client := &txnclient.Client{Timeout: 2 * time.Second, Window: flow.NewWindow(time.Second/2, 0), History: &txnclient.History{}}
	f := &Fence{cfg: Config{}.withDefaults(0), client: client, pacer: newPacer(client, 12*time.Second)}
	s := newSharedQueue(f)
	want := func(when string, parts int) {
		t.Helper()
		calls := slices.Repeat([]*sharedCall{{Size: groupcommit.Size{Bytes: partBytes}}}, 64)
		if got := len(s.fit(calls)); got != parts {
			t.Errorf("%s: %d parts, want %d", when, got, parts)
		}
	}
	want("before the first response", 1)
	client.Window.Observe(2*partBytes, 100*time.Millisecond)
	want("within the first window", initialWindow/partBytes)
	f.pacer.window = maxWindow
	want("at 20 parts a second", 30)
	client.Window.Refuse(10 * partBytes)
	want("after a timeout", 15)
	client.RecordThrottle(1, time.Millisecond)
	want("after throttling", f.cfg.MaxBatchBytes/partBytes)
}

// Whatever a broker answers once, every part gets a definite verdict that agrees with the output.
func TestEveryCodeInSharedTransaction(t *testing.T) {
	testutil.SkipIfShort(t)
	withSharing(t, func(t *testing.T, s *sharingFixture) {
		for _, key := range []kmsg.Key{kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
			for _, code := range knownCodes() {
				if raceDetector && code.Code%8 != 0 {
					continue
				}
				fault := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: code})
				for _, c := range s.start(0, 1) {
					if v := s.await(c); v != fence.Accepted && v != fence.NotApplied || fault.Hits() != 1 {
						t.Errorf("%s, %s, %d hits: %v: %v", key.Name(), code.Message, fault.Hits(), v, c.err)
					}
				}
				s.takeOver(0) // New Writers are neither fenced nor isolated.
				s.takeOver(1)
			}
		}
	})
}
