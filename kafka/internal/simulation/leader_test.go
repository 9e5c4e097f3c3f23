package simulation

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// newOutagePlan returns a plan whose only fault is the outage of the leaders' dependency.
func newOutagePlan(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 3))
	p := newPlan(seed)
	p.Service = leaderService
	p.Members = 1 + r.IntN(3)
	p.Worker = workerSettings{}
	p.Counter = counterSettings{Dependency: outage.Kinds[seed%uint64(len(outage.Kinds))]}
	p.Faults = []fault{{
		Kind:       failHandler,
		At:         time.Duration(r.Int64N(int64(10 * sec))),
		For:        50*sec + time.Duration(r.Int64N(int64(time.Minute))),
		AllMembers: p.Members == 1 || oneIn(r, 2),
	}}
	return p
}

// Each seed gives one replica or all of them one of the five outages of package outage. In the 1,000 seeds of TENURE_SIZE=long, a
// standby wrote within about 45 s. If all replicas failed, the work resumed within 14 s of the outage's end.
func TestLeadersWithAFailingDependency(t *testing.T) {
	testutil.SkipIfShort(t)
	requireBuildTag(t)
	var mu sync.Mutex
	var replaced, resumed time.Duration
	first := testutil.Seed(t, 1)
	for i := range numberOfSeeds(t) {
		p := newOutagePlan(first + i)
		t.Run(fmt.Sprint(p.Counter.Dependency, "/", p.Seed), func(t *testing.T) {
			t.Parallel()
			run(t, p, wantNoLoss, func(w *world) {
				f := p.Faults[0]
				began := w.faults.began.Add(f.At)
				ended := began.Add(f.For)
				for name, outputs := range w.service.(*counters).outputs {
					history := outage.History{Tenures: w.heldAt[name], Writes: outputs, Interval: p.Interval}
					if err := history.Until(ended.Add(outage.ResumedIn)).Check(began, ended, !f.AllMembers); err != nil {
						w.fail(checkRecovery, "%s: %v", name, err)
					}
					mu.Lock()
					if !f.AllMembers {
						replaced = max(replaced, history.LongestPause(began))
					}
					resumed = max(resumed, history.Resumed(ended))
					mu.Unlock()
				}
			})
		})
	}
	t.Cleanup(func() {
		testutil.Figure(t, "%d seeds; replaced within %.1f s; resumed within %.1f s", numberOfSeeds(t), replaced.Seconds(), resumed.Seconds())
	})
}

func TestFailingLeaderInTheSlotModeOnlyLogs(t *testing.T) {
	testutil.SkipIfShort(t)
	runSeeds(t, plan{
		settings: settings{Service: slotService, Members: 1, Partitions: maxMembers, Interval: sec, Counter: counterSettings{Dependency: outage.Refused}},
		Faults:   []fault{{Kind: failHandler, For: 70 * sec}},
	}, wantRecoveryWithin(outage.ResumedIn), func(w *world) {
		for name, tenures := range w.tenures {
			if len(tenures) != 1 {
				w.fail(checkKept, "%s has had %d tenures", name, len(tenures))
			}
		}
		for _, text := range []string{"the slot mode cannot move it", "msg=recovered"} {
			if !w.hasLogged(text) {
				w.fail(checkKept, "no line of the log has %q", text)
			}
		}
	})
}
