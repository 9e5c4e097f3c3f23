//go:build linux

package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func entry(revision int64, writer string) jobstore.Entry {
	return jobstore.Entry{Revision: revision, Value: fmt.Sprint(writer, " wrote ", revision)}
}

// trySave repeats a write until its outcome is known, as a job does.
func (r *replica) trySave(name string, next jobstore.Entry) (stored jobstore.Entry, err error) {
	err = testutil.Poll(patience, func() error {
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
		defer cancel()
		stored, err = r.store.SaveJob(ctx, name, next)
		return err
	})
	return stored, err
}

// wantSave writes next, and checks what the store then has.
func (r *replica) wantSave(name string, next, want jobstore.Entry) {
	r.t.Helper()
	stored, err := r.trySave(name, next)
	testutil.Must(r.t, err)
	if stored != want {
		r.t.Fatalf("the write of %+v returned %+v, want %+v", next, stored, want)
	}
}

func (r *replica) save(name string, next jobstore.Entry) {
	r.t.Helper()
	r.wantSave(name, next, next)
}

// wantEntry checks a job's entry. It first writes another job, so that a Kafka replica has read the whole log.
func (r *replica) wantEntry(name string, want jobstore.Entry) {
	r.t.Helper()
	r.save(unique("barrier"), entry(1, "reader"))
	var stored jobstore.Entry
	testutil.Await(r.t, patience, func() (err error) {
		stored, err = r.store.LoadJob(r.t.Context(), name)
		return err
	})
	if stored != want {
		r.t.Errorf("a replica reads %+v, want %+v", stored, want)
	}
}

func TestOneWinnerPerRevision(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, b backend) {
		replicas := []*replica{b.replica(t), b.replica(t), b.replica(t)}
		name := unique("job")
		var winner jobstore.Entry
		for revision := int64(1); revision <= testutil.Sized[int64](5, 50); revision++ {
			writers := 2 * len(replicas)
			sent := make([]jobstore.Entry, writers)
			stored := make([]jobstore.Entry, writers)
			errs := make([]error, writers)
			var writing sync.WaitGroup
			for i := range writers {
				sent[i] = entry(revision, fmt.Sprint("writer ", i))
				writing.Go(func() { stored[i], errs[i] = replicas[i%len(replicas)].trySave(name, sent[i]) })
			}
			writing.Wait()
			testutil.Must(t, errors.Join(errs...))
			winner = stored[0]
			disagree := slices.ContainsFunc(stored, func(e jobstore.Entry) bool { return e != winner })
			if disagree || !slices.Contains(sent, winner) {
				t.Fatalf("the writes of revision %d returned %+v, want the same one of %+v", revision, stored, sent)
			}
		}
		b.replica(t).wantEntry(name, winner)
	})
}

// jobWrites returns a rule that matches the next write of a job's record.
func (b backend) jobWrites() faultproxy.Rule {
	if b.isKafka() {
		return faultproxy.Rule{Ops: "Produce", Table: b.claimsTopic()}
	}
	return faultproxy.Rule{Table: cqlname.JobTable, Conditional: true}
}

// saveUnanswered sends a write that meets a fate and gets no response. The replica gives it up. The proxy withholds its
// further writes, and so the driver's own retries, until reconnect is called.
func (r *replica) saveUnanswered(b backend, name string, next jobstore.Entry, fate faultproxy.Fate) (write *faultproxy.Firing, reconnect func()) {
	r.t.Helper()
	first := b.jobWrites()
	first.Fate = fate
	first.Reply = faultproxy.Drop
	fault := r.link.proxy.Add(first)
	further := b.jobWrites()
	further.Fate = faultproxy.Withhold
	further.Times = -1
	cut := r.link.proxy.Add(further)

	ctx, giveUp := context.WithCancel(r.t.Context())
	defer giveUp()
	result := make(chan error, 1)
	go func() {
		_, err := r.store.SaveJob(ctx, name, next)
		result <- err
	}()
	write, err := fault.Next(bounded(r.t))
	testutil.Must(r.t, err)
	<-write.Known()
	giveUp()
	if <-result == nil {
		r.t.Fatal("a write without a response reported its outcome")
	}
	return write, cut.Remove
}

// deliver sends a delayed write to the server, and returns the server's response.
func deliver(t *testing.T, write *faultproxy.Firing) *faultproxy.Response {
	t.Helper()
	write.Release()
	seen, err := write.Wait(bounded(t))
	testutil.Must(t, errors.Join(err, seen.Err))
	return seen.Response
}

// A write is applied, but its response is lost. It is repeated after another replica has written the next revision.
func TestLostResponse(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, b backend) {
		slow := b.replicaVia(t, b.proxiedLink(t))
		other := b.replica(t)
		name := unique("job")
		slow.save(name, entry(1, "slow"))
		other.wantEntry(name, entry(1, "slow"))
		write, reconnect := slow.saveUnanswered(b, name, entry(2, "slow"), faultproxy.Forward)
		defer reconnect()
		if seen := write.Seen(); seen.Response == nil || seen.Response.NotApplied || seen.Delivered {
			t.Fatalf("the write met %+v, want a lost response", seen)
		}
		reconnect()
		slow.save(name, entry(2, "slow"))
		other.wantSave(name, entry(2, "other"), entry(2, "slow"))

		other.save(name, entry(3, "other"))
		slow.wantEntry(name, entry(3, "other"))
		slow.wantSave(name, entry(2, "slow"), entry(3, "other"))
		b.replica(t).wantEntry(name, entry(3, "other"))
	})
}

// lateWrite lets a write of revision 2 reach the server after another replica has written the revisions up to latest.
// It returns the job and the entry that must remain.
func lateWrite(t *testing.T, b backend, other *replica, latest int64) (name string, want jobstore.Entry) {
	t.Helper()
	slow := b.replicaVia(t, b.proxiedLink(t))
	name = unique("job")
	slow.save(name, entry(1, "slow"))
	other.wantEntry(name, entry(1, "slow"))
	write, reconnect := slow.saveUnanswered(b, name, entry(2, "slow"), faultproxy.Late)
	defer reconnect()
	for revision := int64(2); revision <= latest; revision++ {
		want = entry(revision, "other")
		other.save(name, want)
	}
	response := deliver(t, write)
	switch {
	case b.isKafka() && !b.logHas(t, name, entry(2, "slow")):
		t.Fatalf("the late write is not in the claims log: %+v", response)
	case !b.isKafka() && response.Applied:
		t.Error("Cassandra applied the late write")
	}
	reconnect()
	other.wantEntry(name, want)
	slow.wantEntry(name, want)
	return name, want
}

func TestLateWrite(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, b backend) {
		other := b.replica(t)
		tied, wantTied := lateWrite(t, b, other, 2)
		passed, wantPassed := lateWrite(t, b, other, 4)
		fresh := b.replica(t)
		fresh.wantEntry(tied, wantTied)
		fresh.wantEntry(passed, wantPassed)
	})
}
