//go:build linux

package maintenance

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A fleet is the processes of one service, with the record of what they did.
type fleet struct {
	backend   backend
	servers   *cluster.Cluster
	service   service
	log       *slog.Logger
	processes map[string]*process // those that run, by name
	started   int

	judge    *judge
	ledger   ledger
	progress progress
	alive    context.Context // ends when a workload returns
	abort    context.CancelCauseFunc
}

// newFleet returns a fleet without processes. When the test ends, it stops them and checks their record.
func newFleet(t *testing.T, b backend, servers *cluster.Cluster) *fleet {
	f := &fleet{
		backend:   b,
		servers:   servers,
		service:   service("service-" + rand.Text()[:8]),
		log:       newLog(t),
		processes: map[string]*process{},
		judge:     newJudge(),
	}
	f.alive, f.abort = context.WithCancelCause(context.Background())
	t.Cleanup(func() {
		for name := range f.processes {
			f.stop(t, name)
		}
		f.checkRecord(t)
	})
	return f
}

// newLog returns a logger whose last lines are shown if the test fails.
func newLog(t *testing.T) *slog.Logger {
	const shown = 60
	file, err := os.Create(filepath.Join(t.ArtifactDir(), "processes.log"))
	testutil.Must(t, err)
	t.Cleanup(func() {
		testutil.Must(t, file.Close())
		if t.Failed() {
			text, err := os.ReadFile(file.Name())
			testutil.Must(t, err)
			lines := strings.SplitAfter(string(text), "\n")
			t.Log("the end of the processes' log:\n" + strings.Join(lines[max(0, len(lines)-shown):], ""))
		}
	})
	return slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// open opens a client at the first attempt.
func (f *fleet) open(t *testing.T, name string, r route) *client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	log := f.log.With("process", name)
	hooks := ownership.Hooks{f.judge, ownership.NewLogHook(log)}
	c, err := f.backend.open(ctx, settings{route: r, service: f.service, owner: name, hooks: hooks, log: log})
	if err != nil {
		t.Fatalf("%s cannot start: %v", name, err)
	}
	return c
}

func (f *fleet) start(t *testing.T, name string, r route) {
	t.Helper()
	p := &process{fleet: f, name: name, client: f.open(t, name, r)}
	p.run()
	f.processes[name] = p
	f.started++
}

func (f *fleet) stop(t *testing.T, name string) {
	t.Helper()
	if err := f.processes[name].stop(); err != nil {
		t.Errorf("closing %s: %v", name, err)
	}
	delete(f.processes, name)
}

// allWorkloads returns the least progress that shows every workload of every process at work.
func (f *fleet) allWorkloads() map[achievement]int {
	minimum := map[achievement]int{leaderWrote: 3}
	for name := range f.processes {
		minimum[wroteUnderLock(name)] = 2 // The first may have begun earlier.
		minimum[keptAShard(name)] = 1
	}
	for shard := range shardCount {
		minimum[shardKept(shard)] = 1
	}
	return minimum
}

// awaitProgress waits until all workloads have worked since this call.
func (f *fleet) awaitProgress(t *testing.T, limit time.Duration, when string) {
	t.Helper()
	f.progress.reset()
	f.await(t, limit, when, f.allWorkloads())
}

// await waits until the progress since its last reset has reached a minimum.
func (f *fleet) await(t *testing.T, limit time.Duration, when string, minimum map[achievement]int) {
	t.Helper()
	err := testutil.Poll(limit, func() error {
		if f.alive.Err() != nil {
			t.Fatalf("%s, %v", when, context.Cause(f.alive))
		}
		return f.progress.check(minimum)
	})
	if err != nil {
		t.Fatalf("%s, the processes did not work within %v; %v", when, limit, err)
	}
}

// passLeadership stops one leader after the other, which shows that every standby can still take over.
func (f *fleet) passLeadership(t *testing.T) {
	t.Helper()
	leader := f.awaitLeader(t, "at the end")
	for len(f.processes) > 1 {
		f.stop(t, leader)
		leader = f.awaitLeader(t, "after the leader "+leader+" stopped")
	}
}

// awaitLeader waits for a write by the leader, and returns that process's name.
func (f *fleet) awaitLeader(t *testing.T, when string) string {
	t.Helper()
	f.progress.reset()
	f.await(t, patience, when, map[achievement]int{leaderWrote: 1})
	return f.judge.lastHolder(f.service.leader())
}

// checkRecord requires that all processes have stopped.
func (f *fleet) checkRecord(t *testing.T) {
	if err := context.Cause(f.alive); err != nil {
		t.Error(err)
	}
	if err := f.judge.check(); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	testutil.Must(t, f.servers.Heal(ctx))
	stored, err := f.backend.readBack(ctx, f.servers.Addresses(), f.service)
	testutil.Must(t, err)
	if err := f.ledger.check(stored); err != nil {
		t.Error(err)
	}
	verdicts := f.ledger.counts()
	testutil.Figure(t, "%d processes; tenures became Held %d times, Suspect %d and Lost %d; writes: %d accepted, %d refused, %d unknown, %d read back",
		f.started, f.judge.count(ownership.Held), f.judge.count(ownership.Suspect), f.judge.count(ownership.Lost),
		verdicts[fence.Accepted], verdicts[fence.Stale]+verdicts[fence.NotApplied], verdicts[fence.Unknown], len(stored))
}
