package supervise

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/ownership"
)

// member is a supervisor of shards whose only peer answers every question.
type member struct {
	*testing.T
	*Supervisor
}

func withMember(t *testing.T, test func(member)) {
	synctest.Test(t, func(t *testing.T) {
		m := member{t, New(Shards, ownership.Timing{}.WithDefaults())}
		var answered int64
		go m.Follow(t.Context(), func() {
			if id := m.Report().Question.ID; id > answered {
				answered = id
				m.Observe([]Report{{Version: version, Rules: currentRules, Answer: id}}, 1)
			}
		})
		test(m)
	})
}

func (m member) start(shard int) {
	m.Claimed(shard)
	m.began(shard)
	m.attempting(shard)
}

func (m member) stop(shard int) {
	m.cancelled(shard)
	m.returned(shard)
	m.Released(shard)
}

func (m member) condition(shard int) Condition {
	return maps.Collect(m.Report().Conditions(shard + 1))[shard]
}

// failUntilRefused returns how long the work failed.
func (m member) failUntilRefused(shard int) time.Duration {
	start := time.Now()
	for try := 1; m.condition(shard).Refusal != plan.Failed; try++ {
		m.attempting(shard)
		time.Sleep(m.attemptFailed(shard, try, errBroken).delay)
	}
	return time.Since(start)
}

func (m member) waitForSlowStart() time.Duration {
	start := time.Now()
	for m.Report().SlowStartCap == 0 {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(start)
}

func TestRefusalEndsWhenTheWorkRecovers(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		if took := m.failUntilRefused(0); took < 13*time.Second || took > 16*time.Second {
			m.Errorf("refused after %v", took)
		}
		m.attempting(0)
		time.Sleep(7 * time.Second)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after the recovery: %+v", r)
		}
		time.Sleep(time.Minute)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after the backoff: %+v", r)
		}
	})
}

func TestRareFailuresAreNotRefused(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		for range 10 {
			time.Sleep(time.Minute)
			next := m.attemptFailed(0, 2, errBroken)
			time.Sleep(next.delay)
			if next.Try != 1 || m.condition(0).Refusal != plan.Accepted {
				m.Fatalf("attempt %d, %+v", next.Try, m.condition(0))
			}
			m.attempting(0)
		}
	})
}

func TestAFailureOfEveryMemberIsNotRefused(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		for try := range 20 {
			next := m.attemptFailed(0, try+1, Everywhere(errBroken))
			time.Sleep(next.delay)
			if r := m.Report(); next.Err != errBroken || !r.Normal() {
				m.Fatalf("the error is %#v, and the report %+v", next.Err, r)
			}
			m.attempting(0)
		}
	})
}

func TestBackoffDoublesUntilASuccess(t *testing.T) {
	withMember(t, func(m member) {
		for _, seconds := range []time.Duration{30, 60, 120, 120} {
			m.start(0)
			m.failUntilRefused(0)
			m.stop(0)
			if got := m.waitForSlowStart(); (got-seconds*time.Second).Abs() > time.Second || m.Report().SlowStartCap != 1 {
				m.Fatalf("slow start %+v after %v, want it after %d s", m.Report(), got, seconds)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Hour)
		if m.Report().SlowStartCap != 1 {
			m.Error("the slow start ended without a shard")
		}
		m.start(0)
		time.Sleep(7 * time.Second)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after a successful slow start: %+v", r)
		}
	})
}

func TestHungWorkBlocksItsShardUntilItReturns(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		m.cancelled(0)
		time.Sleep(time.Hour)
		if c := m.condition(0); c.State != Stalled || c.Refusal != plan.Blocked || m.MayClaim(0) {
			m.Errorf("while it hangs: %+v", c)
		}
		m.returned(0)
		m.Released(0)
		if !m.MayClaim(0) {
			m.Errorf("after it returned: %+v", m.condition(0))
		}
	})
}

func TestReportIsBounded(t *testing.T) {
	withMember(t, func(m member) {
		for shard := range 10_000 {
			m.start(shard)
			m.Failed(shard, time.Now(), fmt.Errorf("shard %d: %s\nstack", shard, strings.Repeat("x", 1000)))
		}
		text, err := json.Marshal(m.Report())
		if err != nil || len(text) > 10_000 || len(maps.Collect(m.Report().Conditions(10_000))) != 10_000 {
			m.Errorf("%d bytes, %v", len(text), err)
		}
	})
}

func TestReportOfPartitionsHasNoErrorText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := member{t, New(Partitions, ownership.Timing{}.WithDefaults())}
		m.start(0)
		time.Sleep(5 * time.Second)
		m.attemptFailed(0, 1, errBroken)
		if c := m.condition(0); c != (Condition{State: Failing}) {
			t.Errorf("got %+v", c)
		}
	})
}

func TestStoredReport(t *testing.T) {
	const stored = `{"v":1,"groups":[{"state":"failing","refusal":2,"error":"broken","shards":[[-5,1],[3,2147483647]]}],"trialCap":2}`
	var r Report
	if err := json.Unmarshal([]byte(stored), &r); err != nil {
		t.Fatal(err)
	}
	want := map[int]plan.Refusal{0: plan.Failed, 1: plan.Failed, 3: plan.Failed}
	if m := r.Candidate(plan.Member{}, 4); !maps.Equal(m.Refuses, want) || m.SlowStartCap != 2 {
		t.Errorf("got %+v", m)
	}
	if text, _ := json.Marshal(r); string(text) != stored {
		t.Errorf("encoded as %s", text)
	}
}

func TestStoredQuestion(t *testing.T) {
	const stored = `{"v":1,"rules":2,"backoff":true,"question":{"id":7,"seconds":10},"answer":6,"idle":true,"losses":2}`
	current := Report{Version: version, Rules: currentRules, Backoff: true, Question: Question{ID: 7, Seconds: 10}, Answer: 6, Idle: true, Losses: 2}
	if text, _ := json.Marshal(current); string(text) != stored {
		t.Errorf("encoded as %s", text)
	}
}

func TestProbeProvesNothingWhileItLoads(t *testing.T) {
	r := &New(Partitions, ownership.Timing{}.WithDefaults()).rules
	now := time.Now()
	probe := &entry{tenures: 1, failures: 1}
	r.shards[0] = probe
	r.refuse(probe, now)
	r.release(probe, now)
	provedAfter := func(d time.Duration, peer map[int]Condition) bool {
		r.observe([]Report{newReport(peer)}, 1, now)
		now = now.Add(d)
		r.advance(now)
		return probe.ranElsewhere
	}
	if provedAfter(r.settle+time.Second, map[int]Condition{0: {State: Starting}}) || provedAfter(r.settle-time.Second, nil) {
		t.Error("the probe counts before it could fail")
	}
	if !provedAfter(time.Second, nil) {
		t.Error("the probe never counts")
	}
}
