package supervise

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/shardset/plan"
	"github.com/tenure-go/tenure/ownership"
)

var errBroken = errors.New("broken")

type member struct {
	*testing.T
	*Supervisor
}

func withMember(t *testing.T, test func(member)) {
	synctest.Test(t, func(t *testing.T) {
		m := member{t, New(ownership.Timing{}.WithDefaults())}
		go m.Supervisor.Run(t.Context(), func() {})
		test(m)
	})
}

func (m member) start(shard int) {
	m.Claimed(shard)
	m.Began(shard)
	m.Started(shard)
}

func (m member) stop(shard int) {
	m.Cancelled(shard)
	m.Returned(shard)
	m.Released(shard)
}

func (m member) condition(shard int) Condition {
	return maps.Collect(m.Report().Conditions(shard + 1))[shard]
}

// failUntilRefused returns how long the work failed.
func (m member) failUntilRefused(shard int) time.Duration {
	start := time.Now()
	for {
		_, delay := m.Supervisor.Failed(shard, time.Now(), errBroken)
		if m.condition(shard).Refusal == plan.Failed {
			return time.Since(start)
		}
		time.Sleep(delay)
		m.Started(shard)
	}
}

func (m member) waitForTrial() time.Duration {
	start := time.Now()
	for m.Report().TrialCap == 0 {
		time.Sleep(time.Second)
		synctest.Wait()
	}
	return time.Since(start)
}

func TestRefusalEndsWhenTheWorkRecovers(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		if took := m.failUntilRefused(0); took < 3*time.Second || took > 7*time.Second {
			m.Errorf("refused after %v", took)
		}
		m.Started(0)
		time.Sleep(6 * time.Second)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after the recovery: %+v", r)
		}
		time.Sleep(time.Minute)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after the refusal period: %+v", r)
		}
	})
}

func TestRareFailuresAreNotRefused(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		for range 10 {
			began := time.Now()
			time.Sleep(time.Minute)
			if failures, _ := m.Supervisor.Failed(0, began, errBroken); failures != 1 || m.condition(0).Refusal != plan.Accepted {
				m.Fatalf("%d failures, %+v", failures, m.condition(0))
			}
			m.Started(0)
		}
	})
}

func TestTrialsBackOffAndEnd(t *testing.T) {
	withMember(t, func(m member) {
		for _, minutes := range []time.Duration{1, 2, 4, 8, 10, 10} {
			m.start(0)
			m.failUntilRefused(0)
			m.stop(0)
			if got := m.waitForTrial(); got != minutes*time.Minute || m.Report().TrialCap != 1 {
				m.Fatalf("trial %+v after %v, want it after %d min", m.Report(), got, minutes)
			}
		}
		time.Sleep(time.Hour)
		if m.Report().TrialCap != 1 {
			m.Error("the trial ended without a shard")
		}
		m.start(0)
		time.Sleep(31 * time.Second)
		if r := m.Report(); !r.Normal() {
			m.Errorf("after a successful trial: %+v", r)
		}
	})
}

func TestHungWorkBlocksItsShardUntilItReturns(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		m.Cancelled(0)
		time.Sleep(time.Hour)
		if c := m.condition(0); c.State != Stalled || c.Refusal != plan.Blocked || m.MayClaim(0) {
			m.Errorf("while it hangs: %+v", c)
		}
		m.Returned(0)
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
			m.Supervisor.Failed(shard, time.Now(), fmt.Errorf("shard %d: %s\nstack", shard, strings.Repeat("x", 1000)))
		}
		text, err := json.Marshal(m.Report())
		if err != nil || len(text) > 10_000 || len(maps.Collect(m.Report().Conditions(10_000))) != 10_000 {
			m.Errorf("%d bytes, %v", len(text), err)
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
	if m := r.Candidate(plan.Member{}, 4); !maps.Equal(m.Refuses, want) || m.TrialCap != 2 {
		t.Errorf("got %+v", m)
	}
	if text, _ := json.Marshal(r); string(text) != stored {
		t.Errorf("encoded as %s", text)
	}
}
