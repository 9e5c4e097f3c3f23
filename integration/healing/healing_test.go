//go:build linux

package healing

import (
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var (
	withTenure = []program{handle, work, cassandraSink, kafkaShards, cassandraShards}
	all        = append([]program{plain}, withTenure...)
)

// recovery describes an outage of the service. Its times count from the end of the outage.
type recovery struct {
	First, Last, CatchUp time.Duration
	Moves, Joins         int
	Shares               []int
}

// outage fails all calls for some time, and calls during meanwhile.
func (f *fleet) outage(length time.Duration, during func()) (r recovery) {
	moves, joins := f.counts()
	f.set("", fails)
	end := time.Now().Add(length)
	time.AfterFunc(length, func() { f.set("", succeeds) })
	during()
	r.First, r.Last = f.awaitResumed(end)
	r.CatchUp = f.awaitCaughtUp(end)
	r.Moves, r.Joins = f.counts()
	r.Moves -= moves
	r.Joins -= joins
	r.Shares = f.shares()
	return r
}

func wantNoWorseThanPlain(t *testing.T, results map[program]recovery) {
	baseline, ran := results[plain]
	if !ran {
		t.Fatal("the baseline has not run")
	}
	for p, r := range results {
		if limit := baseline.CatchUp*5/4 + 3*time.Second; r.CatchUp > limit {
			t.Errorf("%s caught up after %v, want at most %v", p, r.CatchUp, limit)
		}
		if !slices.Equal(r.Shares, []int{4, 4, 4}) {
			t.Errorf("%s has the shares %v", p, r.Shares)
		}
		if r.First > 2*time.Second {
			t.Errorf("the first record of %s succeeded after %v", p, r.First)
		}
	}
}

func TestDeployDuringAnOutage(t *testing.T) {
	wantNoWorseThanPlain(t, each(t, all, func(f *fleet) recovery {
		return f.outage(20*time.Second, func() {
			time.Sleep(3 * time.Second)
			f.startPod("d")
			time.Sleep(7 * time.Second)
			f.pods["a"].Leave()
		})
	}))
}

func TestLongOutageCausesNoRebalance(t *testing.T) {
	testutil.Soak(t)
	results := each(t, all, func(f *fleet) recovery { return f.outage(2*time.Minute, func() {}) })
	wantNoWorseThanPlain(t, results)
	for p, r := range results {
		if r.Moves > 0 || r.Joins > 0 {
			t.Errorf("%s had %d moves and %d requests to join", p, r.Moves, r.Joins)
		}
	}
}

// Without Tenure, those partitions never run again.
func TestPartitionsLeaveAPodWhoseCallsTimeOut(t *testing.T) {
	results := each(t, withTenure, func(f *fleet) time.Duration {
		f.set("a", hangs)
		_, last := f.awaitResumed(time.Now())
		return last
	})
	for p, took := range results {
		if limit := 30*time.Second + 2*callTimeout; took > limit {
			t.Errorf("the partitions of %s ran elsewhere after %v, want at most %v", p, took, limit)
		}
	}
}

// deploy replaces all pods at once.
func (f *fleet) deploy(crashAfter time.Duration) {
	for _, p := range f.pods {
		p.EndInput()
	}
	f.spec.CrashAfter = crashAfter
	for name, p := range f.pods {
		p.Leave()
		f.startPod(name)
	}
}

// Both releases are one build, so only the clean exits of the rollback end the search for a fatal record.
func TestRollbackOfACrashingRelease(t *testing.T) {
	testutil.Soak(t)
	results := each(t, []program{plain, handle, kafkaShards, cassandraShards}, func(f *fleet) time.Duration {
		f.deploy(10 * time.Second)
		for end := time.Now().Add(210 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
			for name, p := range f.pods {
				if p.Ended() {
					f.startPod(name)
				}
			}
		}
		f.deploy(0)
		_, last := f.awaitResumed(time.Now())
		return last
	})
	for p, took := range results {
		if limit := 25 * time.Second; took > limit && p != plain { // The session of a pod that has just crashed must expire first.
			t.Errorf("all partitions of %s ran after %v, want at most %v", p, took, limit)
		}
	}
}
