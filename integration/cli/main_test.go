//go:build linux

package cli

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(sinkVariable); spec != "" {
		runSinkProcess(spec)
		return
	}
	if spec := os.Getenv(replicaVariable); spec != "" {
		runReplica(spec)
		return
	}
	os.Exit(cluster.Run(child.WithBuilds(m)))
}

// background runs f until the test ends.
func background(t testing.TB, f func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := f(t.Context()); t.Context().Err() == nil {
			t.Error("background work ended:", err)
		}
	})
	t.Cleanup(running.Wait)
}

// process is a running program and its combined output. It is no child.Process, because the tests call Wait themselves, and that
// must return even if a descendant has survived and keeps the output open.
type process struct {
	*exec.Cmd
	t   testing.TB
	out child.Log
}

func start(t testing.TB, program string, args ...string) *process {
	t.Helper()
	p := &process{Cmd: exec.CommandContext(t.Context(), program, args...), t: t}
	p.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TENURE_") })
	p.Stdout = &p.out
	p.Stderr = &p.out
	p.WaitDelay = 20 * time.Second
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.Must(t, p.Start())
	t.Cleanup(func() {
		if p.ProcessState == nil && p.Wait() != nil && t.Failed() {
			t.Logf("%v:\n%.2000s", args, p.output())
		}
	})
	return p
}

func (p *process) output() string { return p.out.String() }

func (p *process) await(text string) {
	p.t.Helper()
	testutil.Until(p.t, patience, "the output has "+text, func() bool { return strings.Contains(p.output(), text) })
}

func (p *process) result() error {
	if err := p.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, p.output())
	}
	return nil
}

// want waits for the process and checks its output, and its exit status as a shell shows it.
func (p *process) want(status int, text string) {
	p.t.Helper()
	_ = p.Wait()
	got := p.ProcessState.ExitCode()
	if s := p.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		got = 128 + int(s.Signal())
	}
	if got != status || !strings.Contains(p.output(), text) {
		p.t.Errorf("%v: %v, want status %d and %q in:\n%.2000s", p.Args[1:], p.ProcessState, status, text, p.output())
	}
}

// command is tenure with some flags.
type command []string

func (c command) with(args ...string) command { return slices.Concat(c, args) }

func (c command) start(t testing.TB, args ...string) *process {
	t.Helper()
	return start(t, child.WorkTree.Tenure(t), c.with(args...)...)
}

// patience limits a wait for a condition.
const patience = 90 * time.Second
