package supervise

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scenario is a parsed script. testdata/README describes the language.
type scenario struct {
	kind                 Kind
	size, shards         int
	load                 int // In percent of the first members' capacity.
	busy                 shardRange
	record               time.Duration // How long a successful call takes.
	stall                time.Duration
	loadTime, unloadTime time.Duration // Of the state of a shard, in each tenure.
	rareErrors           int           // In one of this many calls. 0 means never.
	restartGap           time.Duration // Between a crash and the next process.
	length               time.Duration

	faults []fault
	events []event
	wants  [][]string
	// repairedAt is the end of the last fault that ends, or the last rollback.
	repairedAt time.Duration
}

type shardRange struct{ first, last int }

var allShards = shardRange{0, math.MaxInt}

func (r shardRange) has(shard int) bool { return r.first <= shard && shard <= r.last }

// fault makes the calls fail that begin within its time.
type fault struct {
	from, to  time.Duration
	member    string // "" for all
	shards    shardRange
	percent   int
	takes     time.Duration
	endsEarly bool // A call fails when the fault ends, at the latest.
	fatal     bool
}

type event struct {
	at    time.Duration
	apply func(*group)
}

// capacity returns the records that one member can process in a tick.
func (s *scenario) capacity() float64 {
	busy := min(s.busy.last, s.shards-1) - s.busy.first + 1
	share := (busy + s.size - 1) / s.size
	if busy < s.shards {
		share = min(busy, (s.shards+s.size-1)/s.size)
	}
	return float64(share) * shardRate * tick.Seconds() * 100 / float64(s.load)
}

// words is the rest of a line. Its methods record the first error.
type words struct {
	rest []string
	err  error
}

func (w *words) next() string {
	if len(w.rest) == 0 {
		w.check(errors.New("the line ends early"))
		return ""
	}
	word := w.rest[0]
	w.rest = w.rest[1:]
	return word
}

func (w *words) check(err error) {
	if w.err == nil {
		w.err = err
	}
}

func (w *words) number() int {
	n, err := strconv.Atoi(strings.TrimSuffix(w.next(), "%"))
	w.check(err)
	return n
}

func (w *words) duration() time.Duration {
	d, err := time.ParseDuration(w.next())
	w.check(err)
	return d
}

func (w *words) shardRange() shardRange {
	bounds := words{rest: strings.Split(w.next(), "-")}
	r := shardRange{first: bounds.number()}
	r.last = r.first
	if len(bounds.rest) > 0 {
		r.last = bounds.number()
	}
	w.check(bounds.err)
	return r
}

func parse(t *testing.T, script string) *scenario {
	s := &scenario{load: 40, busy: allShards, record: tick, restartGap: time.Second}
	for line := range strings.Lines(script) {
		code, _, _ := strings.Cut(line, "#")
		w := &words{rest: strings.Fields(code)}
		for len(w.rest) > 0 && w.err == nil {
			s.parseCommand(w)
		}
		if w.err != nil {
			t.Fatalf("%q: %v", line, w.err)
		}
	}
	return s
}

func (s *scenario) parseCommand(w *words) {
	switch word := w.next(); word {
	case "members":
		s.size = w.number()
	case "partitions":
		s.shards = w.number()
	case "shards":
		s.kind = Shards
		s.shards = w.number()
	case "load":
		s.load = w.number()
	case "busy":
		s.busy = w.shardRange()
	case "record":
		s.record = w.duration()
	case "stall":
		s.stall = w.duration()
	case "loading":
		s.loadTime = w.duration()
	case "unloading":
		s.unloadTime = w.duration()
	case "errors-one-in":
		s.rareErrors = w.number()
	case "restart":
		s.restartGap = w.duration()
	case "at":
		s.parseEvent(w.duration(), w)
	case "run":
		s.length = w.duration()
	case "want":
		s.wants = append(s.wants, w.rest)
		w.rest = nil
	default:
		w.check(fmt.Errorf("unknown command %q", word))
	}
}

func (s *scenario) parseEvent(at time.Duration, w *words) {
	add := func(delay time.Duration, apply func(*group)) { s.events = append(s.events, event{at + delay, apply}) }
	onProcess := func(name string, apply func(*process)) func(*group) {
		return func(g *group) {
			if p := g.find(name); p != nil {
				apply(p)
			}
		}
	}
	switch word := w.next(); word {
	case "fail", "crash":
		s.parseFault(fault{from: at, fatal: word == "crash"}, w)
	case "join":
		add(0, (*group).join)
	case "stop":
		add(0, onProcess(w.next(), (*process).stop))
	case "kill":
		add(0, onProcess(w.next(), (*process).crash))
	case "replace":
		add(0, (*group).join)
		add(5*time.Second, onProcess(w.next(), (*process).stop))
	case "release":
		r := release{build: w.next()}
		var only string
		for len(w.rest) > 0 {
			switch option := w.next(); option {
			case "crashing-after":
				r.crashAfter = w.duration()
			case "on":
				only = w.next()
			default:
				w.check(fmt.Errorf("unknown option %q", option))
			}
		}
		if r.crashAfter == 0 {
			s.repairedAt = max(s.repairedAt, at)
		}
		add(0, func(g *group) { g.deploy(r, only) })
	default:
		w.check(fmt.Errorf("unknown event %q", word))
	}
}

// deploy replaces the process of a name, or every process at once if the name is "".
func (g *group) deploy(r release, name string) {
	for _, p := range slices.Concat(g.starting, g.live()) {
		if name == "" || name == p.name {
			p.stop()
			g.launch(p.name, r, time.Second)
		}
	}
}

func (s *scenario) parseFault(f fault, w *words) {
	f.to = math.MaxInt64
	f.shards = allShards
	f.percent = 100
	f.takes = tick
	for len(w.rest) > 0 {
		switch word := w.next(); word {
		case "for":
			f.to = f.from + w.duration()
			s.repairedAt = max(s.repairedAt, f.to)
		case "on":
			f.member = w.next()
		case "shard":
			f.shards = w.shardRange()
		case "after":
			f.takes = w.duration()
		case "hanging":
			f.takes = w.duration()
			f.endsEarly = true
		case "chance":
			f.percent = w.number()
		default:
			w.check(fmt.Errorf("unknown option %q", word))
		}
	}
	s.faults = append(s.faults, f)
}

// measures are what a script can check. Times are in seconds.
var measures = []struct {
	name string
	of   func(*group) float64
}{
	{"refusals", func(g *group) float64 { return float64(g.refusals) }},
	{"moves", func(g *group) float64 { return float64(g.moves) }},
	{"rounds", func(g *group) float64 { return float64(g.rounds) }},
	{"spread", func(g *group) float64 { return float64(g.spread()) }},
	{"crashes", func(g *group) float64 { return float64(g.crashes) }},
	{"failures", func(g *group) float64 { return float64(g.attempts) }},
	{"resumed", func(g *group) float64 { return (g.latest(g.resumedAt) - g.repairedAt).Seconds() }},
	{"settled", func(g *group) float64 { return g.latest(g.stoppedTo).Seconds() }},
	{"healed", func(g *group) float64 { return g.longestFailure.Seconds() }},
	{"catch-up", func(g *group) float64 { return max(0, g.behindUntil-g.repairedAt).Seconds() }},
}

// outcome is the result of a script.
type outcome struct {
	script string
	trace  string // With the measures.
	// excess has the value of each "want" line, less its limit.
	excess map[string]float64
}

func simulate(t *testing.T, script string) outcome {
	s := parse(t, script)
	var tenure, plain *group
	synctest.Test(t, func(*testing.T) {
		tenure = newGroup(s, false)
		plain = newGroup(s, true)
		for tenure.now() <= s.length {
			tenure.step()
			plain.step()
			time.Sleep(tick)
		}
	})
	lines := append(slices.Clone(tenure.trace), "", "           Tenure   plain")
	values := map[string][2]float64{}
	for _, m := range measures {
		values[m.name] = [2]float64{m.of(tenure), m.of(plain)}
		lines = append(lines, fmt.Sprintf("%-9s %7.5g %7.5g", m.name, m.of(tenure), m.of(plain)))
	}
	o := outcome{script: script, trace: strings.Join(lines, "\n") + "\n", excess: map[string]float64{}}
	for _, want := range s.wants {
		value, known := values[want[0]]
		limit, err := limitOf(want[1:], value[1])
		if !known || err != nil {
			t.Fatalf("want %q: the measure is known: %v; %v", want, known, err)
		}
		o.excess[want[0]] = value[0] - limit
	}
	return o
}

func (o outcome) wantWithinLimits(t *testing.T) {
	for measure, excess := range o.excess {
		if excess > 1e-6 {
			t.Errorf("%s exceeds its limit by %.5g\n%s%s%s", measure, excess, o.script, traceSeparator, o.trace)
		}
	}
}

// limitOf evaluates "<= A + B", where a term is a number, "plain", or a number and "plain".
func limitOf(expression []string, plain float64) (sum float64, _ error) {
	text, found := strings.CutPrefix(strings.Join(expression, " "), "<= ")
	if !found {
		return 0, errors.New("the operator must be <=")
	}
	for term := range strings.SplitSeq(text, "+") {
		product := 1.0
		for _, factor := range strings.Fields(term) {
			n, err := strconv.ParseFloat(factor, 64)
			if factor == "plain" {
				n = plain
			} else if err != nil {
				return 0, err
			}
			product *= n
		}
		sum += product
	}
	return sum, nil
}
