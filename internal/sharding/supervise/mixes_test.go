package supervise

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// mix writes a random script. A failing test prints the script, which can become a file in testdata.
type mix struct {
	*rand.Rand
	strings.Builder
	size, shards int
	kind         string
	untouched    []string // The first members that no event has named.
}

func pick[T any](m *mix, choices ...T) T { return choices[m.IntN(len(choices))] }

func (m *mix) line(format string, args ...any) { fmt.Fprintf(m, format+"\n", args...) }

func (m *mix) between(least, most int) int { return least + m.IntN(most-least+1) }

// fleet starts up to 30 members.
func (m *mix) fleet(leastMembers, leastShards int) {
	m.size = max(leastMembers, pick(m, m.between(1, 4), m.between(2, 8), m.between(2, 30)))
	m.shards = max(leastShards, pick(m, m.between(1, m.size), m.size, m.between(m.size, 3*m.size), m.between(m.size, 60)))
	for i := range m.size {
		m.untouched = append(m.untouched, fmt.Sprint("m", i+1))
	}
	m.kind = pick(m, "partitions", "partitions", "shards")
	m.line("members %d %s %d load %d%%", m.size, m.kind, m.shards, pick(m, 10, 25, 40))
}

func (m *mix) takeMember() string {
	i := m.IntN(len(m.untouched))
	name := m.untouched[i]
	m.untouched = append(m.untouched[:i], m.untouched[i+1:]...)
	return name
}

// attempt returns how long a call takes to fail.
func (m *mix) attempt() time.Duration {
	return pick[time.Duration](m, 100, 100, 1000, 5000, 10_000, 30_000) * time.Millisecond
}

// changes adds deploys, scaling and kills. At least half of the first members stay.
func (m *mix) changes(until int) {
	for range m.IntN(4) {
		at := m.IntN(until)
		switch kind := pick(m, "replace", "replace", "join", "stop", "kill"); {
		case kind == "join" || len(m.untouched) == 0 || kind != "replace" && len(m.untouched) <= max(2, m.size/2):
			m.line("at %ds join", at)
		default:
			m.line("at %ds %s %s", at, kind, m.takeMember())
		}
	}
}

// sharedOutage makes all members fail alike.
func sharedOutage(m *mix) {
	m.fleet(1, 5) // After any changes, idle members leave the work to at least two. See outage_with_idle_members.txt.
	end := 0
	luck := 0.0
	attempt := m.attempt()
	for range m.between(1, 2) {
		from := end + m.between(0, 20)
		length := pick(m, m.between(1, 10), m.between(10, 40), m.between(40, 150))
		if m.kind == "partitions" { // Shards that still hang look like a success beside those that fail at once.
			attempt = m.attempt()
		}
		if attempt < time.Second || m.IntN(2) == 0 {
			m.line("at %ds fail for %ds hanging %v", from, length, attempt)
		} else { // Chance decides, for each group, how long its last call outlasts the outage. That time adds to the backlog too.
			m.line("at %ds fail for %ds after %v", from, length, attempt)
			luck += attempt.Seconds() * 5 / 3
		}
		end = from + length
	}
	m.changes(end + 5)
	m.line("run %ds", 4*end+120)
	m.line("want refusals <= 0")
	m.line("want spread <= plain")
	m.line("want catch-up <= 1.25 plain + 3 + %.1f", luck)
}

// briefFault makes some members fail for less time than a move would cost. A new member may need as long to reach a service.
func briefFault(m *mix) {
	m.fleet(2, 1)
	for range m.between(1, m.size) {
		m.line("at %ds fail for %ds on %s", m.between(0, 20), m.between(1, 9), m.takeMember())
	}
	m.line("at 10s join")
	m.line("at 10s fail for %ds on m%d", m.between(1, 12), m.size+1)
	m.line("run 2m")
	m.line("want refusals <= 0")
	m.line("want catch-up <= 1.25 plain + 3")
}

// partialOutage stops each shard at its first record that needs the failed service. Some shards have none.
func partialOutage(m *mix) {
	m.fleet(3, 1) // One of two members can look sick beside a bad record, and lose all its shards.
	m.shards = m.size * m.between(3, 6)
	m.line("%s %d", m.kind, m.shards)
	attempt := m.attempt()
	for shard := range m.shards {
		if onset := m.IntN(40); m.IntN(10) > 0 {
			m.line("at %ds fail for %ds shard %d hanging %v", onset, 120-onset, shard, attempt)
		}
	}
	m.line("run 6m")
	m.line("want refusals <= %d", 2*m.size+2)
	m.line("want spread <= plain")
	m.line("want resumed <= plain + 5") // The probes return later, which would count as backlog.
}

// sickMember makes the calls of one member fail, perhaps after a shared outage and beside a bad record.
func sickMember(m *mix) {
	m.fleet(2, 1)
	onset := m.between(40, 90)
	attempt := m.attempt()
	sick := m.untouched[m.IntN(min(m.size, m.shards))]
	if m.IntN(3) == 0 {
		m.line("at 0s fail for %ds after %v", m.between(1, onset), attempt)
	}
	bound := 30*time.Second + 2*attempt
	if m.IntN(3) == 0 && m.shards > 2*m.size {
		m.line("at 0s fail shard %d", m.IntN(m.shards))
		if m.kind == "shards" { // The owner of that shard may not have shown a success yet, so a probe comes first.
			bound += 2 * attempt
		}
	}
	if m.IntN(3) == 0 {
		m.line("at %ds join", m.IntN(onset+20))
	}
	m.line("at %ds fail on %s after %v", onset, sick, attempt)
	m.line("run %v", time.Duration(onset)*time.Second+bound+5*time.Second)
	m.line("want healed <= %v", bound.Seconds())
}

// badRelease rolls a crashing release back.
func badRelease(m *mix) {
	m.fleet(1, 2)
	rollback := m.between(30, 300)
	build := pick(m, "good", "bad")
	m.line("at 0s release %s crashing-after %ds", build, pick(m, 1, 3, 10, 20, 45))
	m.line("at %ds release good", rollback)
	limit := 35          // The session of a process that has just crashed must expire first.
	if build == "good" { // If all processes are down at the rollback, the search or a quarantine continues.
		limit = 360
	}
	m.line("run %ds", rollback+limit+10)
	m.line("want resumed <= %d", limit)
}

// fatalRecord makes one shard crash each of its owners.
func fatalRecord(m *mix) {
	m.fleet(1, 2)
	m.line("at 0s crash shard %d", m.IntN(m.shards))
	m.line("run 5m")
	m.line("want crashes <= 9")
	m.line("want settled <= 180")
}

// slowCallbacks adds loads and flushes, and returns the time of each.
func (m *mix) slowCallbacks() (load, unload time.Duration) {
	load = pick[time.Duration](m, 1, 3, 10, 60) * time.Second
	unload = pick[time.Duration](m, 0, 3, 14) * time.Second
	m.line("loading %v unloading %v", load, unload)
	return load, unload
}

// slowDeploy changes the members of a healthy group whose moves are slow.
func slowDeploy(m *mix) {
	m.fleet(1, 1)
	m.slowCallbacks()
	m.changes(60)
	m.line("run 4m")
	m.line("want refusals <= 0")
	m.line("want spread <= plain")
	m.line("want settled <= plain + 3")
}

// slowSickMember is sickMember with slow moves.
func slowSickMember(m *mix) {
	m.fleet(2, 1)
	load, unload := m.slowCallbacks()
	attempt := m.attempt()
	m.line("at 40s fail on %s after %v", m.untouched[m.IntN(min(m.size, m.shards))], attempt)
	if m.kind == "shards" {
		attempt += load
	}
	bound := 30*time.Second + 2*attempt + unload + load
	m.line("run %v", 45*time.Second+bound)
	m.line("want healed <= %v", bound.Seconds())
}

// rareErrors makes single calls fail on all members.
func rareErrors(m *mix) {
	m.fleet(1, 1)
	if m.IntN(2) == 0 {
		m.slowCallbacks()
	}
	m.line("errors-one-in %d", pick(m, 1000, 10_000))
	m.changes(60)
	m.line("run 4m")
	m.line("want refusals <= 0")
	m.line("want spread <= plain")
}

func TestRandomScenarios(t *testing.T) {
	seeds := uint64(10)
	if testutil.Full() {
		seeds = 1000
	} else if testing.Short() {
		seeds = 1
	}
	first := testutil.Seed(t, 1)
	mixes := map[string]func(*mix){
		"SharedOutage":   sharedOutage,
		"BriefFault":     briefFault,
		"PartialOutage":  partialOutage,
		"SickMember":     sickMember,
		"BadRelease":     badRelease,
		"FatalRecord":    fatalRecord,
		"SlowDeploy":     slowDeploy,
		"SlowSickMember": slowSickMember,
		"RareErrors":     rareErrors,
	}
	for name, write := range mixes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			worst := map[string]float64{}
			for seed := first; seed < first+seeds; seed++ {
				m := &mix{Rand: rand.New(rand.NewPCG(seed, 0))}
				m.line("# TENURE_SEED=%d", seed)
				write(m)
				o := simulate(t, m.String())
				o.wantWithinLimits(t)
				for measure, excess := range o.excess {
					if before, known := worst[measure]; !known || excess > before {
						worst[measure] = math.Round(10*excess) / 10
					}
				}
			}
			testutil.Figure(t, "%d seeds; the closest values, less their limits: %v", seeds, worst)
		})
	}
}
