package supervise

import (
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
)

// State is what a shard's work does on one member. The values are stored.
type State string

const (
	Starting State = "starting"
	Running  State = "running"
	Failing  State = "failing"
	Stalled  State = "stalled"
)

// version is the version of a stored Report. Members that cannot read each other's reports disagree on the plan, so keep the
// version and add only optional fields.
const version = 1

// currentRules is Report.Rules of this release.
const currentRules = 2

// Report is what a member publishes about its work, as JSON. It omits the shards that run normally.
type Report struct {
	Version      int     `json:"v"`
	Groups       []Group `json:"groups,omitempty"`
	SlowStartCap int     `json:"trialCap,omitempty"` // See plan.Member.
	Sick         bool    `json:"sick,omitempty"`     // See plan.Member.
	Probation    bool    `json:"probation,omitempty"`

	// Rules is always currentRules. The previous release takes a member without it for one that never answers.
	Rules    int      `json:"rules,omitempty"`
	Backoff  bool     `json:"backoff,omitempty"` // See plan.Member.
	Question Question `json:"question,omitzero"`
	Answer   int64    `json:"answer,omitempty"` // The member answers all questions up to this ID.
	Idle     bool     `json:"idle,omitempty"`   // The member has seen a question, but has no work.
	Losses   int      `json:"losses,omitempty"` // How many of the member's sessions have recently expired.
}

// Question asks the other members for a success.
type Question struct {
	ID      int64 `json:"id"`                // Higher than the ID of every question and answer that the member has seen.
	Seconds int   `json:"seconds,omitempty"` // How long the member's attempts take to fail.
	Hung    Call  `json:"hung,omitempty"`    // Only the success of such a call is an answer.
}

// Group lists the shards that have the same Condition.
type Group struct {
	Condition
	Shards [][2]int `json:"shards"` // Ranges: the first and the last shard.
}

// Condition is a member's relation to one shard.
type Condition struct {
	State   State        `json:"state,omitempty"`
	Refusal plan.Refusal `json:"refusal,omitempty"`
	Error   string       `json:"error,omitempty"`

	// These are only for operators.
	Slow        bool `json:"slow,omitempty"`        // A Starting shard has loaded for maxLongCall.
	Quarantined bool `json:"quarantined,omitempty"` // The shard is Failing because it is in quarantine.
}

// Limits of a Report, which every member reads often.
const (
	maxErrors     = 32  // distinct texts
	maxErrorRunes = 200 // of one text
)

// maxListed keeps a damaged report from filling the memory.
const maxListed = 1 << 20

// errorText returns the start of the first line of err. A panic's stack follows that line.
func errorText(err error) string {
	line, _, _ := strings.Cut(fmt.Sprint(err), "\n") // Unlike Error, fmt survives a nil pointer.
	return fmt.Sprintf("%.*s", maxErrorRunes, strings.ToValidUTF8(line, "?"))
}

// newReport groups the conditions of shards.
func newReport(conditions map[int]Condition) Report {
	r := Report{Version: version, Rules: currentRules}
	groups := map[Condition]int{}
	texts := map[string]bool{}
	for _, shard := range slices.Sorted(maps.Keys(conditions)) {
		c := conditions[shard]
		if c.Error != "" && !texts[c.Error] && len(texts) == maxErrors {
			c.Error = "see the member's log"
		} else if c.Error != "" {
			texts[c.Error] = true
		}
		i, known := groups[c]
		if !known {
			i = len(r.Groups)
			groups[c] = i
			r.Groups = append(r.Groups, Group{Condition: c})
		}
		r.Groups[i].Shards = quarantine.AppendShard(r.Groups[i].Shards, shard)
	}
	return r
}

// Known reports whether this release can read r. The zero Report stands for a member that sends none.
func (r Report) Known() bool { return r.Version == version }

// Normal reports whether r has nothing to tell.
func (r Report) Normal() bool {
	return len(r.Groups) == 0 && r.SlowStartCap == 0 && !r.Backoff && !r.Probation && r.Question.ID == 0 && r.Answer == 0 && !r.Idle && r.Losses == 0
}

// RefusesAlike reports whether two results of [Supervisor.Refusals] are the same for a plan. Only a difference needs a new plan.
func (r Report) RefusesAlike(other Report) bool {
	return r.Backoff == other.Backoff && r.SlowStartCap == other.SlowStartCap && reflect.DeepEqual(r.Groups, other.Groups)
}

// Conditions yields the listed shards of a set of the given size.
func (r Report) Conditions(size int) iter.Seq2[int, Condition] {
	return func(yield func(int, Condition) bool) {
		if !r.Known() {
			return
		}
		listed := 0
		for _, g := range r.Groups {
			for _, shards := range g.Shards {
				for shard := max(shards[0], 0); shard <= min(shards[1], size-1); shard++ {
					listed++
					if listed > maxListed || !yield(shard, g.Condition) {
						return
					}
				}
			}
		}
	}
}

// Candidate returns m, an input of plan.New, with the refusals of the report.
func (r Report) Candidate(m plan.Member, size int) plan.Member {
	m.SlowStartCap = max(r.SlowStartCap, 0)
	m.Sick = r.Sick
	m.Backoff = r.Backoff
	for shard, c := range r.Conditions(size) {
		if c.Refusal <= plan.Accepted {
			continue
		}
		if m.Refuses == nil {
			m.Refuses = map[int]plan.Refusal{}
		}
		m.Refuses[shard] = min(c.Refusal, plan.Blocked)
	}
	return m
}

// report describes the member. forPlan leaves out what no plan depends on.
func (r *rules) report(forPlan bool) Report {
	listed := map[int]Condition{}
	for shard, e := range r.shards {
		c := e.condition(r.kind)
		if forPlan {
			c = Condition{Refusal: c.Refusal}
		}
		if c != (Condition{}) {
			listed[shard] = c
		}
	}
	report := newReport(listed)
	report.Sick = r.sick
	report.Backoff = r.backoff
	report.SlowStartCap = r.slowStartCap
	if !forPlan {
		report.Question = r.question
		report.Answer = r.answer
		report.Idle = r.idle
		report.Losses = r.losses
	}
	return report
}
