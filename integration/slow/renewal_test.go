package slow

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Between distant nodes, the servers answer every lightweight transaction with a timeout, also for plain gocql. Only the
// read-back then shows that a renewal has applied.
func TestLeaderKeepsItsTenureWhileEveryRenewalIsSlow(t *testing.T) {
	distance := 900 * time.Millisecond
	if cluster.OnKafka3() { // That profile has Paxos v1, which needs more round trips.
		distance = 550 * time.Millisecond
	}
	for name, slowDown := range map[string]func(*process){
		"answers 3 s late": func(p *process) {
			p.path.delayAnswers(3*time.Second, slices.Collect(maps.Keys(p.path.requestsByNode()))...)
		},
		"distant nodes": func(p *process) { p.setRoundTrip(distance) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t, 0).openProcess()
			held, err := p.db.Acquire(p.ctx, uniqueName("leader"))
			testutil.Must(t, err)
			slowDown(p)
			time.Sleep(3 * ttl)
			counts := p.events.counts()
			testutil.Figure(t, "%s for %v: %s", name, 3*ttl, counts)
			if counts.suspected > 0 {
				t.Errorf("the tenure is %v: %v", held.State(), held.Err())
			}
			testutil.Must(t, held.Release(p.ctx))
			p.setRoundTrip(0)
		})
	}
}
