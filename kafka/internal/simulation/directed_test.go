package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// runSeeds executes a plan under several seeds and versions, because a seed does not fix the order of goroutines.
func runSeeds(t *testing.T, p plan, checks ...func(*world)) {
	requireBuildTag(t)
	p.Latency = ms
	p.Loading = 200 * ms
	for i, version := range []string{"4.1", "3.9", "3.5"} {
		p := p
		p.Seed = uint64(i + 1)
		p.Version = version
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			run(t, p, checks...)
		})
	}
}

func allSlow(at, length, delay time.Duration) fault {
	return fault{Kind: overload, At: at, For: length, Delay: delay, Chance: 1, AllMembers: true, AllBrokers: true}
}

func wantRecoveryWithin(limit time.Duration) func(*world) {
	return func(w *world) {
		if w.recovery > limit {
			w.fail(checkRecovery, "work was stalled for %v after the last fault, want at most %v", w.recovery, limit)
		}
	}
}

func wantNoLoss(w *world) {
	for _, loss := range w.losses {
		w.fail(checkKept, "%s has lost a tenure: %v", loss.member.name, loss.cause)
	}
}

func wantNoBlame(w *world) {
	for _, text := range []string{"fails here", "work has failed", "the database does not respond"} {
		if w.hasLogged(text) {
			w.fail(checkKept, "a member has logged %q", text)
		}
	}
}

func TestWorkerRecoversAsSoonAsTheBrokersDo(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, partitions := range []int{32, 256} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			runSeeds(t, plan{
				settings: settings{Service: handleService, Members: 1, Partitions: partitions, Interval: 2 * sec, Replication: 200 * ms},
				Faults:   []fault{allSlow(10*sec, slowFor, 700*ms)},
			}, wantRecoveryWithin(sessionTTL/3), wantNoLoss, wantNoBlame)
		})
	}
}

// Each shard has transactions of its own, so only the admission limits how many share a connection.
func TestManyShardsRecoverAsSoonAsTheBrokersDo(t *testing.T) {
	testutil.SkipIfShort(t)
	runSeeds(t, plan{
		settings: settings{Service: shardService, Members: 1, Partitions: 64, Interval: 3 * sec, Replication: 10 * ms},
		Faults:   []fault{allSlow(10*sec, 10*time.Minute, 900*ms)},
	}, wantRecoveryWithin(sessionTTL), wantNoLoss, wantNoBlame, func(w *world) {
		// The transactions that were running when the brokers became slow time out, and their shards must first start again.
		if rate := w.outputTimes.rate(w.faults.began.Add(7*time.Minute), 3*time.Minute); rate < 0.1 {
			w.fail(checkLoad, "the shards commit %.2f writes a second on the slow brokers", rate)
		}
	})
}

// The handler returns at once here, and never fails.
func TestSlowBrokersAreNotBlamedOnTheWork(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, name := range []string{"handle", "state", "sink"} {
		t.Run(name, func(t *testing.T) {
			p := plan{settings: slowServices[name]}
			p.Members = 3
			p.Faults = []fault{allSlow(10*sec, 90*sec, 900*ms), {Kind: addMember, At: 30 * sec}}
			runSeeds(t, p, wantNoLoss, wantNoBlame)
		})
	}
}

func TestLogNamesTheSlowBroker(t *testing.T) {
	testutil.SkipIfShort(t)
	silent := allSlow(10*sec, 2*slowFor, slowFor) // Longer than the longest wait of a connection.
	silent.AllBrokers = false
	silent.Broker = 2
	for name, c := range map[string]struct {
		fault fault
		says  string
	}{
		"slow":    {allSlow(10*sec, slowFor, 1500*ms), "is slow"},
		"renewal": {allSlow(10*sec, 20*sec, 10*sec), " to localhost:900"},
		"silent":  {silent, "the broker at " + brokerAddresses[silent.Broker] + " has not responded"},
	} {
		t.Run(name, func(t *testing.T) {
			p := plan{settings: slowServices["handle"], Faults: []fault{c.fault}}
			p.Members = 1
			runSeeds(t, p, wantNoBlame, func(w *world) {
				if !w.hasLogged(c.says) {
					w.fail(checkKept, "no line of the log has %q", c.says)
				}
			})
		})
	}
}

// A member closes, and one connection of another goes silent during the rebalance. Either of the two others can be the leader.
func TestLostJoinOrSyncEndsNoTenure(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, request := range []string{"JoinGroup", "SyncGroup"} {
		for _, kind := range []faultKind{loseRequest, loseResponse} {
			t.Run(fmt.Sprint(request, "/", kind), func(t *testing.T) {
				lost := fault{Kind: kind, Trigger: request, TriggerOnly: true}
				runSeeds(t, plan{
					settings: settings{Service: handleService, Members: 3, Partitions: 6, Interval: 2 * sec},
					Faults:   []fault{{Kind: closeMember, Member: 2, Permanent: true}, lost, lost},
				}, wantNoLoss)
			})
		}
	}
}

// Connections of every kind go silent, while members start, rebalance, restore and close.
func TestEveryConnectionNoticesASilentBroker(t *testing.T) {
	testutil.SkipIfShort(t)
	const limit = 20 * requestTimeout // A fetch lets the broker wait for 8 s, and a third loss in a row is awaited for 32 s.
	for _, name := range []string{"state", "sink", "shards", "locks"} {
		t.Run(name, func(t *testing.T) {
			p := plan{settings: slowServices[name]}
			p.Members = 2
			p.Partitions = maxMembers
			p.LongTimeouts = true
			p.Faults = []fault{
				{Kind: loseRequest, For: 2 * time.Minute, Chance: 0.02, AllMembers: true, AllBrokers: true},
				{Kind: loseRequest, Trigger: "ListOffsets", TriggerOnly: true},
				{Kind: addMember, At: 10 * sec},
				{Kind: closeMember, At: time.Minute, For: 10 * sec},
			}
			runSeeds(t, p, func(w *world) {
				for request, waited := range w.silences {
					if waited > limit {
						w.fail(checkRecovery, "a connection has stayed open for %v after it lost its %s", waited, request)
					}
				}
				if len(w.silences) < 5 {
					w.fail(checkModel, "only these requests were lost: %v", w.silences)
				}
			})
		})
	}
}
