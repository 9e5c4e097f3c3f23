//go:build linux

package state_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var threeBrokers = cluster.Kafka{BrokerSession: 3 * time.Second}

func TestLedgerIsExactWithHandle(t *testing.T) {
	newFleet(t, threeBrokers.ForTest(t)).testLedger()
}

func TestLedgerIsExactWithWork(t *testing.T) {
	cluster.FullOnly(t)
	f := newFleet(t, threeBrokers.ForTest(t))
	f.spec.UseWork = true
	f.testLedger()
}

func TestLedgerIsExactOnKafka28(t *testing.T) {
	cluster.FullOnly(t)
	brokers := cluster.Kafka{Version: "2.8.2", Settings: "zookeeper.session.timeout.ms=6000"}
	newFleet(t, brokers.ForTest(t)).testLedger()
}

// Every second member is of the previous release.
func TestLedgerIsExactBesideReleasedMembers(t *testing.T) {
	cluster.FullOnly(t)
	released := buildReleasedMember(t)
	f := newFleet(t, threeBrokers.ForTest(t))
	f.binaries = append(f.binaries, released)
	f.testLedger()
}

func buildReleasedMember(t *testing.T) (binary string) {
	return child.Release(t, child.PreviousRelease(t)).BuildTests(t, "integration", "./state")
}

func (f *fleet) testLedger() {
	f.start(f.newNetwork())
	f.compactEagerly(testutil.Sized(time.Hour, time.Minute))
	f.awaitBalance()
	stopTraffic := f.startTraffic(rand.New(rand.NewPCG(testutil.Seed(f.t, 1), 0)))
	f.awaitProgress()
	rounds := testutil.Sized(1, 3)
	for range rounds {
		f.step("rebalance to four members", f.growToFour)
		f.step("lost responses", f.loseResponses)
		f.step("unknown commit", f.loseCommit)
		f.step("freeze", f.freeze)
		f.step("compaction", f.awaitCompaction)
		f.step("leave", f.leave)
		f.step("leader changes in a restore", f.moveLeadersInRestore)
		f.step("kill in a commit", f.killInCommit)
		f.step("kill in a restore", f.killInRestore)
		if testutil.Full() {
			f.step("kill of a leader", f.killLeader)
		}
	}
	for _, flaw := range flaws {
		f.until("an attempt fails with "+string(flaw), func() bool { return f.events.count(eventKind(flaw)) > 0 })
	}
	stopTraffic()
	f.audit()
	f.awaitCommitted()
	f.check()
	testutil.Figure(f.t, "%d rounds of faults: %d processes, %d restores, %d unknown commits, %d confirmed and %d lost tenures, %d retries; compaction removed %v records",
		rounds, f.started, f.events.count(restored), f.events.count(unknownCommit), f.events.count(confirmed), f.events.count(lost),
		f.events.count(eventKind(failsOnce))+f.events.count(eventKind(panicsOnce)), f.compactedRecords())
}

// step returns when every partition has recovered.
func (f *fleet) step(name string, run func()) {
	f.t.Helper()
	f.logf("%s", name)
	f.rareFlawsAllowed.Store(testutil.Sized[int32](3, 12))
	run()
	f.awaitBalance()
	f.awaitProgress()
}

// check stops the members first, so that it sees all that they write.
func (f *fleet) check() {
	f.stopAll()
	credits, creditCount := f.readCommitted(f.credits())
	debits, debitCount := f.readCommitted(f.debits())
	outputs, outputCount := f.readCommitted(f.spec.Out)
	deadLetters, deadCount := f.readCommitted(f.spec.Dead)
	changelog, _ := f.readCommitted(f.spec.Changelog)
	for p := range partitions {
		inputs := map[string][]*kgo.Record{f.credits(): credits[p], f.debits(): debits[p]}
		h := history{inputs: inputs, outputs: outputs[p], deadLetters: deadLetters[p], changelog: changelog[p]}
		if err := h.check(); err != nil {
			f.t.Errorf("partition %d: %v", p, err)
		}
	}
	testutil.Figure(f.t, "%d inputs, %d outputs and %d dead letters", creditCount+debitCount, outputCount, deadCount)
}
