package recoverysweep

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A service books numbered inputs to the accounts of a ledger. Each account gets inputs at about half of the rate that the service
// can sustain if a replicated write takes 200 ms.
type service struct {
	name     string
	members  int
	accounts int
	// batch is how many inputs of an account arrive together.
	batch int
	// leasesOnKafka is set if a delay of Cassandra cannot reach the renewals.
	leasesOnKafka bool
	// deploy prepares what the service needs besides Cassandra.
	deploy func(*world) deployment
}

// A deployment is a service in one world.
type deployment interface {
	// run is the main function of a member's process.
	run(ctx context.Context, m *member) error
	// feed delivers the inputs of an account, until they end or ctx ends.
	feed(ctx context.Context, account int)
}

// A world has the servers, the members and the ledger of one case.
type world struct {
	point
	t          *testing.T
	log        *eventLog
	servers    *servers
	ledger     *ledger
	input      *input
	deployment deployment

	mu  sync.Mutex
	all []*member // It includes those that have stopped.
}

func newWorld(t *testing.T, p point) *world {
	w := &world{point: p, t: t, log: newEventLog(t), input: newInput(p.service.batch)}
	w.ledger = newLedger(p.service.accounts)
	w.servers = startServers(t, p.write, w.ledger.observe)
	w.deployment = p.service.deploy(w)
	return w
}

// startService starts the members, and begins the input once they all run. The first member gets work before the others start.
func (w *world) startService() {
	const patience = 2 * time.Minute
	first := w.addMember()
	testutil.Until(w.t, patience, "the first member has a tenure", first.hasHeld)
	for range w.service.members - 1 {
		w.addMember()
	}
	for _, m := range w.members() {
		testutil.Until(w.t, patience, m.name+" has started", m.hasStarted)
	}

	w.input.begin()
	var feeders sync.WaitGroup
	w.t.Cleanup(feeders.Wait)
	for account := range w.service.accounts {
		feeders.Go(func() { w.deployment.feed(w.t.Context(), account) })
	}
}

func (w *world) addMember() *member {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := newMember(w, fmt.Sprint("member-", len(w.all)))
	w.all = append(w.all, m)
	m.start()
	return m
}

func (w *world) members() []*member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.all)
}

func (w *world) stopMembers() {
	var stops sync.WaitGroup
	for _, m := range w.members() {
		stops.Go(m.stop)
	}
	stops.Wait()
}

// changeMembers starts the members that the case adds during the delay.
func (w *world) changeMembers() {
	switch w.meanwhile {
	case memberJoins:
		time.AfterFunc(joinAfter, func() { w.addMember() })
	case allStart:
		for _, m := range w.members() {
			m.start()
		}
	}
}

// slowDown adds the delay. A slow link is that of the first member, which has work. A slow server is one that the service depends on.
func (w *world) slowDown(random *rand.Rand) (restore func()) {
	var undo func()
	switch w.affected {
	case oneServer:
		node := w.servers.busiestCoordinator(w.chooseTable(random))
		w.log.note("the slow server is %s", node.Address())
		undo = w.servers.slowDown(slowness{node, cqlfake.Everything, w.delay})
	case allServers:
		undo = w.servers.slowDown(slowness{nil, cqlfake.Everything, w.delay})
	case oneLink:
		undo = w.members()[0].network.slowDown(w.delay)
	case allLogins:
		undo = w.servers.slowDown(slowness{nil, cqlfake.KindAuth, w.delay})
		w.servers.disconnect()
	case allDials:
		undo = w.servers.slowDownDials(w.delay)
		w.servers.disconnect()
	}
	w.log.note("the delay begins")
	return func() {
		undo()
		w.log.note("the delay ends")
	}
}

// chooseTable returns the table of the journal's writes or that of the renewals.
func (w *world) chooseTable(random *rand.Rand) string {
	if w.service.leasesOnKafka || random.IntN(2) == 0 {
		return cqlname.JournalTable
	}
	return cqlname.SessionTable
}

// finishInput ends the input, and gives the service time to book the rest.
func (w *world) finishInput() {
	w.input.end()
	_ = testutil.Poll(2*time.Minute, func() error { // The check of the tables reports what is missing.
		for account := range w.service.accounts {
			if w.ledger.count(account) < w.input.total() {
				return errors.New("an input is not booked")
			}
		}
		return nil
	})
}
