package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	requestTimeout = 2 * sec // The default.

	// The times count from the end of the warm-up.
	usualFrom = 12 * sec // The usual rates are measured from here.
	slowFrom  = 42 * sec
	slowFor   = 30 * sec
	// rateWindow is the time over which a rate is measured. It is a multiple of each service's Interval.
	rateWindow = 24 * sec
)

// slowServices each run at about half of the rate that they can sustain if a replicated write takes 200 ms.
var slowServices = map[string]settings{
	"handle":  {Service: handleService, Partitions: 32, Interval: 2 * sec},
	"state":   {Service: handleService, Partitions: 32, Interval: 2 * sec, Worker: workerSettings{State: true}},
	"sink":    {Service: sinkService, Partitions: 32, Interval: 12 * sec},
	"shards":  {Service: shardService, Partitions: 6, Interval: 2 * sec},
	"slots":   {Service: slotService, Partitions: 6, Interval: 2 * sec},
	"leaders": {Service: leaderService, Partitions: 1, Interval: 3 * sec},
	"locks":   {Service: lockService, Partitions: 1, Interval: 2 * sec},
}

// A slowCase is one point of the recovery sweep.
type slowCase struct {
	service   string
	write     time.Duration // The usual time of a replicated write.
	delay     time.Duration
	affected  string // "broker", "all" or "link".
	meanwhile string // "nothing", "join" or "start".
	slow      string // "requests", "logins" or "dials". With the last two, all connections are reset first.
}

func (c slowCase) String() string {
	return fmt.Sprintf("%s/%v/%s/%v/%s/%s", c.service, c.write, c.slow, c.delay, c.affected, c.meanwhile)
}

func slowCases() (cases []slowCase) {
	for _, service := range slices.Sorted(maps.Keys(slowServices)) {
		for _, write := range []time.Duration{2 * ms, 50 * ms, 200 * ms} {
			for _, delay := range []time.Duration{300 * ms, sec, 3 * sec, 10 * sec} {
				for _, affected := range []string{"broker", "all", "link"} {
					for _, meanwhile := range []string{"nothing", "join", "start"} {
						cases = append(cases, slowCase{service, write, delay, affected, meanwhile, "requests"})
					}
				}
			}
		}
	}
	for _, service := range slices.Sorted(maps.Keys(slowServices)) {
		for _, slow := range []string{"logins", "dials"} {
			for _, delay := range []time.Duration{sec, 3 * sec, 5 * sec} {
				for _, meanwhile := range []string{"nothing", "join", "start"} {
					cases = append(cases, slowCase{service, 50 * ms, delay, "all", meanwhile, slow})
				}
			}
		}
	}
	return cases
}

// plan lets the seed choose the version of the brokers, and which of them is slow.
func (c slowCase) plan(seed uint64) plan {
	p := plan{settings: slowServices[c.service]}
	p.Seed = seed
	p.Version = []string{"4.1", "3.9"}[seed%2]
	p.Members = 2
	p.RunsAtLeast = slowFrom + slowFor + 2*sessionTTL + rateWindow
	p.Latency = ms
	p.Replication = c.write
	p.Faults = []fault{{
		Kind:       overload,
		At:         slowFrom,
		For:        slowFor,
		Delay:      c.delay,
		Chance:     1,
		Broker:     int(seed % brokerCount),
		AllBrokers: c.affected != "broker",
		AllMembers: c.affected != "link",
	}}
	reset := fault{Kind: resetConnections, At: slowFrom + ms, AllMembers: true, AllBrokers: true}
	switch c.slow {
	case "logins": // The simulated brokers have no SASL, so the first request of a connection stands for the login.
		p.Faults[0].Trigger = "ApiVersions"
		p.Faults[0].TriggerOnly = true
		p.Faults = append(p.Faults, reset)
	case "dials":
		p.Faults[0].Kind = slowDials
		p.Faults[0].Chance = 0
		p.Faults = append(p.Faults, reset)
	}
	switch c.meanwhile {
	case "join":
		p.Faults = append(p.Faults, fault{Kind: addMember, At: slowFrom + 5*sec})
	case "start":
		const closeTime = 5 * sec
		p.Faults = append(p.Faults, fault{Kind: restartMembers, At: slowFrom - closeTime, For: closeTime - ms})
	}
	return p
}

// TestRecoverySweep runs every case in the long tests, and otherwise a sample.
func TestRecoverySweep(t *testing.T) {
	testutil.SkipIfShort(t)
	requireBuildTag(t)
	const sampleEvery = 53 // A prime, so that the sample has all values of each dimension.
	first := testutil.Seed(t, 1)
	for i, c := range slowCases() {
		if i%sampleEvery != 0 && !testutil.Long(t) {
			continue
		}
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			seed := first + uint64(i+i/3+i/9)
			run(t, c.plan(seed), c.check)
		})
	}
}

// check runs after the usual checks, which show that the data is exact.
func (c slowCase) check(w *world) {
	began := w.faults.began.Add(slowFrom)
	ended := began.Add(slowFor)
	limit := sessionTTL
	if len(w.losses) > 0 || c.meanwhile == "start" {
		limit *= 2
	}
	wantRecoveryWithin(limit)(w)
	former := w.outputTimes.rate(w.faults.began.Add(usualFrom), rateWindow)
	recovered := w.outputTimes.rate(ended.Add(limit), rateWindow)
	if !w.Service.isWorker() && recovered < former*rateTolerance { // A Worker without stalled work has the rate of its input.
		w.fail(checkRecovery, "%v after the delay, there are %.1f outputs a second; before it, there were %.1f", limit, recovered, former)
	}

	usual := w.requestTimes.rate(w.faults.began.Add(usualFrom), rateWindow)
	if during := w.requestTimes.rate(began, slowFor); c.meanwhile == "nothing" && during > 2*usual {
		w.fail(checkLoad, "during the delay, there are %.1f requests a second; before it, there were %.1f", during, usual)
	}
	// A rebalance adds several requests between two renewals.
	renewsInTime := c.delay < 3*sec || c.delay == 3*sec && c.meanwhile == "nothing"
	for _, loss := range w.losses {
		if renewsInTime || !loss.member.hadSlowRenewal {
			w.fail(checkKept, "%s has lost a tenure: %v", loss.member.name, loss.cause)
		}
	}
	wantNoBlame(w)
}

// TestServicesWorkUnderAPermanentDelay delays every request by 3 s for ten minutes. The members run before that, or start meanwhile.
func TestServicesWorkUnderAPermanentDelay(t *testing.T) {
	testutil.SkipIfShort(t)
	requireBuildTag(t)
	const length, window = 10 * time.Minute, 3 * time.Minute
	for i, service := range slices.Sorted(maps.Keys(slowServices)) {
		for j, meanwhile := range []string{"nothing", "start"} {
			t.Run(service+"/"+meanwhile, func(t *testing.T) {
				if service != "leaders" {
					testutil.FullOnly(t)
				}
				t.Parallel()
				p := slowCase{service, 2 * ms, 3 * sec, "all", meanwhile, "requests"}.plan(testutil.Seed(t, 1) + uint64(i+j))
				p.Partitions = min(p.Partitions, 6)
				p.Faults[0].For = length
				run(t, p, wantNoBlame, func(w *world) {
					if meanwhile == "nothing" { // A rebalance can outlast the lease.
						wantNoLoss(w)
					}
					rate := w.outputTimes.rate(w.faults.began.Add(slowFrom+length-window), window)
					t.Logf("%.2f outputs a second", rate)
					if rate == 0 {
						w.fail(checkLoad, "no output in the last %v of the delay", window)
					}
				})
			})
		}
	}
}

// rateTolerance allows for the outputs that miss a window by chance.
const rateTolerance = 0.8

func (w *world) hasLogged(text string) bool {
	return slices.ContainsFunc(w.logLines, func(line string) bool { return strings.Contains(line, text) })
}
