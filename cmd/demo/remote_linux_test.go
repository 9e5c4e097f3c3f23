package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Workers that run elsewhere come to the demo. Somebody else pauses one: others take over,
// its late write is refused, and the audit is clean. One that is told to end releases what
// it has, and comes back to no harm.
func TestWorkersElsewhere(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	o := parsed(t)
	o.workers = "127.0.0.1:0"
	s := &session{options: o}
	var err error
	if s.servers, err = openServers(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	defer s.servers.close()
	if s.lobby, err = newLobby(o.workers); err != nil {
		t.Fatal(err)
	}
	defer s.lobby.close()
	r, err := newRound(t.Context(), s.servers, o, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	defer r.end(t.Context())
	s.board.Store(r.board)

	forks := newNursery()
	defer forks.close()
	processes := map[string]*exec.Cmd{}
	start := func(name string) {
		program, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		c := exec.Command(program, "--join", s.lobby.listener.Addr().String(), "--name", name)
		c.Env = append(os.Environ(), "DEMO_TEST_PARENT=whole demo")
		if err := forks.start(c); err != nil {
			t.Fatal(err)
		}
		processes[name] = c
	}
	defer func() {
		for _, c := range processes {
			_ = c.Process.Kill()
			_ = c.Wait()
		}
	}()
	type outcome struct {
		next *bool
		audit
		err error
	}
	done := make(chan outcome, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	go func() {
		next, a, err := s.host(ctx, r)
		done <- outcome{next, a, err}
	}()
	await := func(what string, is func(*state) bool) {
		t.Helper()
		if err := r.board.await(ctx, what, is); err != nil {
			t.Fatalf("%v\n%s", err, r.board.encode())
		}
	}
	shared := func(names ...string) func(*state) bool {
		return func(s *state) bool {
			return !slices.ContainsFunc(names, func(n string) bool { return len(s.owned(n)) == 0 })
		}
	}
	start("A")
	start("B")
	await("both own something", shared("A", "B"))
	paused := processes["A"].Process
	for refusals := 0; refusals == 0; { // a pause can come between two writes
		mine, began := int32(0), int64(0)
		await("A owns something", func(s *state) bool {
			if len(s.owned("A")) == 0 {
				return false
			}
			mine = s.owned("A")[0]
			began = s.Partitions[mine].Next
			return true
		})
		await("A works", func(s *state) bool { return s.Partitions[mine].Next > began })
		if err := paused.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		await("A is silent", func(s *state) bool { return s.worker("A").Condition == unheard })
		r.board.look(func(s *state) { began = s.Partitions[mine].Next })
		await("B works on all", func(s *state) bool { return len(s.owned("B")) == partitions && s.Partitions[mine].Next > began })
		before := 0
		r.board.look(func(s *state) { before, s.Audit = s.Made, nil })
		if err := paused.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		await("the ledger is audited", func(s *state) bool { refusals = s.count(refused); return s.Audit != nil })
		await("the round goes on", func(s *state) bool { return s.Phase == paying && s.Made > before })
		await("both own something again", shared("A", "B"))
	}

	if err := processes["B"].Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := processes["B"].Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	await("A has all from B, which has released it", func(s *state) bool {
		return len(s.owned("A")) == partitions && s.worker("B").Condition == left
	})
	start("B")
	await("both own something once more", shared("A", "B"))
	if err := s.order(ctx, request{Round: 1, Do: "freeze", Worker: "A"}); err == nil {
		t.Error("the demo freezes a worker that runs elsewhere")
	}
	// A worker that a busy machine has silenced causes an audit, during which the round takes no order.
	testutil.Await(t, time.Minute, func() error { return s.order(ctx, request{Round: 1, Do: "fence"}) })
	if got := <-done; got.err != nil || got.next == nil || *got.next || !got.clean() || got.Refused == 0 {
		t.Errorf("%+v\n%s", got, r.board.encode())
	}
}
