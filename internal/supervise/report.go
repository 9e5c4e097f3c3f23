// Package supervise tracks which shards run on a member, and decides which shards the member refuses. Package shard and
// kafka.Worker tell a [Supervisor] what the work does. The backends publish its [Report], and plan with the reports of all members.
//
// A member judges only its own work. Its report is versioned, and lists the shards that do not run normally. If some
// member of a set sends no report, the set ignores all refusals, because planners that disagree would never settle.
//
// An operator's request to move a shard becomes a refusal too. Workers and sinks use the same refusals and the same
// planner, with one number for each partition of their topics.
package supervise

import (
	"fmt"
	"iter"
	"strings"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/shardset/plan"
)

// State is what a shard's work does on one member. The values are stored.
type State string

const (
	Starting State = "starting"
	Running  State = "running"
	Failing  State = "failing"
	Stalled  State = "stalled"
)

// version is the version of a stored Report.
const version = 1

// Report is what a member publishes about its work, as JSON. It omits the shards that run normally.
type Report struct {
	Version   int     `json:"v"`
	Groups    []Group `json:"groups,omitempty"`
	TrialCap  int     `json:"trialCap,omitempty"` // See plan.Member.
	Sick      bool    `json:"sick,omitempty"`     // See plan.Member.
	Probation bool    `json:"probation,omitempty"`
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
}

// Limits of a Report, which every member reads often.
const (
	maxErrors     = 32  // distinct texts
	maxErrorRunes = 200 // of one text
)

// errorText returns the start of the first line of err. A panic's stack follows that line.
func errorText(err error) string {
	line, _, _ := strings.Cut(fmt.Sprint(err), "\n") // Unlike Error, fmt survives a nil pointer.
	return fmt.Sprintf("%.*s", maxErrorRunes, strings.ToValidUTF8(line, "?"))
}

// newReport groups conditions, which are in the order of their shards.
func newReport(conditions iter.Seq2[int, Condition]) Report {
	r := Report{Version: version}
	groups := map[Condition]int{}
	texts := map[string]bool{}
	for shard, c := range conditions {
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

// Known reports whether this release can read r. The zero Report stands for a member of an earlier release.
func (r Report) Known() bool { return r.Version == version }

// Normal reports whether r has nothing to tell.
func (r Report) Normal() bool { return len(r.Groups) == 0 && r.TrialCap == 0 && !r.Probation }

// Conditions yields the listed shards of a set of the given size.
func (r Report) Conditions(size int) iter.Seq2[int, Condition] {
	return func(yield func(int, Condition) bool) {
		if !r.Known() {
			return
		}
		for _, g := range r.Groups {
			for _, shards := range g.Shards {
				for shard := max(shards[0], 0); shard <= min(shards[1], size-1); shard++ {
					if !yield(shard, g.Condition) {
						return
					}
				}
			}
		}
	}
}

// Candidate returns m, an input of plan.New, with Refuses, TrialCap and Sick set from the report.
func (r Report) Candidate(m plan.Member, size int) plan.Member {
	m.TrialCap = max(r.TrialCap, 0)
	m.Sick = r.Sick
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
