//go:build linux

package upgrade_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// TestMoveToQueue moves an election from released processes with Slots: 1 to current processes in the queue mode. One
// released process stops cleanly, one is frozen during the move, and one tries to start afterwards.
func TestMoveToQueue(t *testing.T) {
	cluster.FullOnly(t)
	commit := child.PreviousRelease(t)
	const ttl = 6 * time.Second // as in the elector
	released, current := build(t, commit, "elector")
	brokers := kafkaBrokers(t)
	t.Parallel()
	d := &deployment{T: t, name: fmt.Sprint("move-", commit, "-", time.Now().Unix())}
	cfg := kafka.Config{Group: d.name, AllowSingleReplica: cluster.OnOneNode(), Slots: 1}
	testutil.Must(d, kafka.CreateClaimsTopic(t.Context(), cfg, kgo.SeedBrokers(brokers...)))
	testutil.Must(d, kafka.CreateSlotsTopic(t.Context(), cfg, kgo.SeedBrokers(brokers...)))
	start := func(binary, slots string) *process {
		return d.follow(d.program(binary, d.name, slots, strings.Join(brokers, ",")))
	}

	leader := start(released, "1")
	d.awaitEvent(leader, "elected")
	standby := start(released, "1")
	d.awaitEvent(standby, "started")
	queued := start(current, "0")
	d.awaitEvent(queued, "started")
	time.Sleep(ttl) // the queue process could wrongly lead
	leader.End(syscall.SIGTERM)
	d.awaitEvent(standby, "elected")
	if len(d.eventsOf(queued, "elected")) > 0 {
		t.Fatal("the queue process led beside released processes")
	}

	standby.Signal(syscall.SIGSTOP)
	first := d.awaitEvent(queued, "elected")
	standby.Signal(syscall.SIGCONT)
	late := start(released, "1")
	select {
	case <-late.Done():
	case <-time.After(time.Minute):
		t.Fatal("a released process runs after the move")
	}
	if len(d.eventsOf(late, "started")) > 0 {
		t.Error("New of a released process succeeded after the move")
	}
	time.Sleep(2 * ttl) // the thawed process could wrongly lead
	for _, e := range slices.Concat(d.eventsOf(leader, "elected"), d.eventsOf(standby, "elected")) {
		if e.at > first.at || e.number >= first.number {
			t.Errorf("a released process led with token %d, %v after the queue process led with token %d", e.number, time.Duration(e.at-first.at), first.number)
		}
	}

	successor := start(current, "0") // beside the thawed process
	d.awaitEvent(successor, "started")
	queued.End(syscall.SIGTERM)
	if second := d.awaitEvent(successor, "elected"); second.number <= first.number {
		t.Errorf("token %d after %d", second.number, first.number)
	}
}

func (d *deployment) eventsOf(p *process, name string) []event {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.events), func(e event) bool { return e.from != p || e.name != name })
}

// awaitEvent returns the process's first event of a name.
func (d *deployment) awaitEvent(p *process, name string) event {
	d.Helper()
	testutil.Await(d, patience, func() error {
		ended := p.Ended() // All output of an ended process has been read.
		if len(d.eventsOf(p, name)) > 0 {
			return nil
		}
		if ended {
			d.Fatalf("%s has ended (%v), and has not reported %q", p.binary, p.AwaitExit(), name)
		}
		return fmt.Errorf("%s does not report %q", p.binary, name)
	})
	return d.eventsOf(p, name)[0]
}
