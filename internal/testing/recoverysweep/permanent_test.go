package recoverysweep

import (
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	// adaptFor is enough for a start, and for the moves of work that follow it.
	adaptFor  = 10 * time.Minute
	steadyFor = 3 * time.Minute
	// requestsPerWrite is twice the number of requests in a row that a journal's write needs.
	requestsPerWrite = 8
)

func TestServicesWorkUnderAPermanentDelay(t *testing.T) {
	testutil.SkipIfShort(t)
	seed := testutil.Seed(t, 1)
	for _, s := range services {
		for _, affected := range targets {
			for _, meanwhile := range changes {
				p := point{s, writeTimes[0], bearableDelay, affected, meanwhile}
				t.Run(p.String(), func(t *testing.T) {
					if s.name != leaderService.name || affected != allServers {
						testutil.FullOnly(t)
					}
					t.Parallel()
					testutil.Bubble(t, func(t *testing.T) { playPermanent(t, p, seed) })
				})
			}
		}
	}
}

func playPermanent(t *testing.T, p point, seed uint64) {
	w := newWorld(t, p)
	var m measurements
	running := w.runAsUsual(&m)
	restore := w.slowDown(p.choices(seed))
	w.changeMembers()
	time.Sleep(adaptFor)
	steadyFrom := time.Now()
	m.slowRequests = requestRate(running, steadyFor)
	fewest := w.checkProgress(steadyFrom)

	restore() // The rest of the input is booked at the usual speed.
	w.finishInput()
	w.stopMembers()
	w.checkData()
	t.Logf("the slowest account booked %d of %d inputs, load %.2f, lost tenures %d", fewest, steadyFor/interval, w.checkLoad(m), w.checkTenures())
}

// checkProgress requires that all members have started, and that every account has kept writing since a time. A sink must keep up with
// its input, because its batches can grow.
func (w *world) checkProgress(since time.Time) (fewest int) {
	for _, m := range w.members() {
		if !m.hasStarted() {
			w.t.Errorf("progress: %s has not started", m.name)
		}
	}
	want := int(steadyFor / (requestsPerWrite * w.delay))
	if w.service.leasesOnKafka {
		want = int(steadyFor/interval) * 3 / 4
	}
	var booked []int
	for account := range w.service.accounts {
		outputs := w.ledger.outputTimes(account)
		before, _ := slices.BinarySearchFunc(outputs, since, time.Time.Compare)
		booked = append(booked, len(outputs)-before)
	}
	if slices.Min(booked) < want {
		w.t.Errorf("progress: the accounts booked %v inputs in %v, want at least %d each", booked, steadyFor, want)
	}
	return slices.Min(booked)
}
