package shardtest

import (
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Scenarios returns the fixed cases of the progress check.
func Scenarios() []Scenario {
	list := []Scenario{
		{"CrashLoop", 48, crashLoopCostsOneShare},
		{"RenamedCrashLoop", 48, renamedCrashLoop},
		{"CleanStopBesideLoop", 48, cleanStopBesideLoop},
		{"LoneRestart", 8, loneRestart},
		{"Twins", 8, twins},
		{"LoneRelease", 8, loneRelease},
		{"BrokenShard", 12, brokenShard},
		{"FatalShard", 48, fatalShard},
	}
	for _, fault := range faults {
		list = append(list,
			Scenario{"Joiner" + string(fault), 8, func(f *Fleet) { sickJoiner(f, fault) }},
			Scenario{"Member" + string(fault), 8, func(f *Fleet) { sickMember(f, fault) }},
		)
	}
	return list
}

// moveBound limits the outage of a shard that moves between live members.
const moveBound = 7 * time.Second

// A crash loop takes out at most one share, once, for about one TTL.
func crashLoopCostsOneShare(f *Fleet) {
	const share = 48 / 4
	const bound = ttl + moveBound
	f.startHealthy("a", "b", "c")
	start := time.Now()
	first := f.Start("loop", Healthy)
	time.Sleep(4 * time.Second)
	// On a slow machine, a loop could otherwise pass by never getting work.
	f.Await("the first incarnation to work", func() bool { return first.Working() > 0 })
	first.Kill()
	crashed := time.Now()
	time.Sleep(time.Second)
	f.crashLoop(named("loop"), 4*time.Second, time.Second)
	time.Sleep(2 * time.Minute)

	outages := f.outages(start)
	testutil.Figure(f.t, "longest outage %.1f s, %d shards out at once, %.0f shard-seconds lost in 2 min",
		longest(outages).length().Seconds(), peak(outages), total(outages).Seconds())
	f.wantWithin(bound, outages)
	if peak(outages) > share || total(outages) > share*bound {
		f.t.Errorf("want at most %d shards out, for %v", share, bound)
	}
	f.wantWithin(0, f.outages(crashed.Add(2*ttl)))
}

// A loop whose name changes, like that of a replaced pod, is recognised later.
func renamedCrashLoop(f *Fleet) {
	f.startHealthy("a", "b", "c")
	start := time.Now()
	incarnations := 0
	f.crashLoop(func() string {
		incarnations++
		return fmt.Sprint("loop", incarnations)
	}, 4*time.Second, time.Second)
	time.Sleep(time.Minute)
	percent := f.watchSteadyState()

	outages := f.outages(start)
	testutil.Figure(f.t, "longest outage %.1f s; then working %.1f %% of the time", longest(outages).length().Seconds(), percent)
	f.wantWithin(mixBound, outages)
}

// The first stop may wait for the loop's first incarnation to expire. The second must be an ordinary move.
func cleanStopBesideLoop(f *Fleet) {
	members := f.startHealthy("a", "b", "c", "d")
	start := time.Now()
	f.crashLoop(named("loop"), 2*time.Second, 500*time.Millisecond)
	time.Sleep(6 * time.Second)
	f.tasks.Go(members[0].Stop)
	time.Sleep(time.Minute)
	early := f.outages(start)

	start = time.Now()
	f.tasks.Go(members[1].Stop)
	time.Sleep(45 * time.Second)
	late := f.outages(start)

	testutil.Figure(f.t, "longest outage %.1f s for a stop 6 s into the loop, and %.1f s for one a minute later",
		longest(early).length().Seconds(), longest(late).length().Seconds())
	f.wantWithin(FaultBound, early)
	f.wantWithin(moveBound, late)
}

// Probation must not keep the only member idle.
func loneRestart(f *Fleet) {
	p := f.startHealthy("a")[0]
	start := time.Now()
	for range 4 {
		p.Kill()
		p = f.startHealthy("a")[0]
	}
	outages := f.outages(start)
	testutil.Figure(f.t, "longest outage %.1f s", longest(outages).length().Seconds())
	f.wantWithin(FaultBound, outages)
}

// A live member of the same name is no reason for probation.
func twins(f *Fleet) {
	first := f.startHealthy("twin")[0]
	second := f.Start("twin", Healthy)
	took := f.AwaitEven(first, second)
	testutil.Figure(f.t, "equal shares after %.1f s", took.Seconds())
	if took >= ttl {
		f.t.Errorf("want less than %v", ttl)
	}
}

func sickJoiner(f *Fleet, fault Fault) {
	f.startHealthy("healthy")
	start := time.Now()
	f.startWatched("sick", fault)
	wantHealing(f, start)
}

// The member that falls sick is the first, so it leads a Kafka group.
func sickMember(f *Fleet, fault Fault) {
	sick := f.startWatched("sick", Healthy)
	f.AwaitEven(sick)
	f.AwaitEven(sick, f.Start("healthy", Healthy))
	start := time.Now()
	sick.setFault(fault)
	wantHealing(f, start)
}

func wantHealing(f *Fleet, start time.Time) {
	time.Sleep(FaultBound + moveBound)
	percent := f.watchSteadyState()
	outages := f.outages(start)
	testutil.Figure(f.t, "longest outage %.1f s; then working %.1f %% of the time", longest(outages).length().Seconds(), percent)
	f.wantWithin(FaultBound, outages)
}

// maxRetries limits the grants of one shard in a minute, and is far above what a backoff to 30 s needs.
const maxRetries = 20

// With nowhere to move them, released shards are retried with backoff.
func loneRelease(f *Fleet) {
	p := f.startHealthy("a")[0]
	start := time.Now()
	p.setFault(Releases)
	time.Sleep(time.Minute)
	h := f.history()
	most := 0
	for shard := range h {
		_, grants := h.starts(shard, start)
		most = max(most, grants)
	}
	testutil.Figure(f.t, "at most %d grants of a shard in the first minute", most)
	if most > maxRetries {
		f.t.Errorf("want at most %d", maxRetries)
	}

	p.setFault(Healthy)
	if took := f.AwaitEven(p); took > mixBound {
		f.t.Errorf("the shards work %v after the repair, want at most %v", took, mixBound)
	}
}

// A shard that fails everywhere backs off, stops no other shard, and runs again when it is repaired.
func brokenShard(f *Fleet) {
	const broken = 5
	const minutes = 3
	members := f.startHealthy("a", "b", "c")
	start := time.Now()
	f.setBroken(broken)
	time.Sleep(minutes * time.Minute)

	calls, grants := f.history().starts(broken, start)
	others := f.outages(start)
	testutil.Figure(f.t, "%d calls and %d grants in %d min; %d outages of other shards", calls, grants, minutes, len(others))
	f.wantWithin(0, others)
	if calls > minutes*maxRetries {
		f.t.Errorf("want at most %d calls a minute", maxRetries)
	}

	f.setBroken()
	took := f.Await("the repaired shard", func() bool {
		sum := 0
		for _, p := range members {
			sum += p.Working()
		}
		return sum == f.config.Size
	})
	if took > mixBound {
		f.t.Errorf("the shard works %v after the repair, want at most %v", took, mixBound)
	}
}

// A shard that crashes each of its owners is held back, and the others then run undisturbed.
func fatalShard(f *Fleet) {
	const fatal = 17
	const bound = 3 * time.Minute
	f.startHealthy("a", "b", "c")
	time.Sleep(40 * time.Second) // The first crash then leaves no evidence.
	start := time.Now()
	crashes := 0
	for time.Since(start) < bound+time.Minute {
		time.Sleep(100 * time.Millisecond)
		if p := f.workerOf(fatal); p != nil {
			crashes++
			f.note("%v crashes", p)
			p.Kill()
			time.Sleep(time.Second)
			f.Start(p.owner, Healthy)
		}
	}
	var settled time.Duration
	for _, o := range f.outages(start) {
		if o.shard != fatal && o.length() > moveBound { // Members that return from their probation get shards.
			settled = max(settled, o.to.Sub(start))
		}
	}
	testutil.Figure(f.t, "the other shards run after %.0f s and %d crashes", settled.Seconds(), crashes)
	if settled > bound {
		f.t.Errorf("want at most %v", bound)
	}
}
