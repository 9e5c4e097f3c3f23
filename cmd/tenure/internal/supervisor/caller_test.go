//go:build linux || darwin || freebsd

package supervisor

import (
	"context"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/memory"
)

// The command can start before the supervisor has told the lock's holder which process group to signal.
func TestResizeBeforeTheFirstReportReachesTheJob(t *testing.T) {
	own, err := memory.New("a")
	testutil.Must(t, err)
	defer own.Close(context.Background())
	tenure, err := own.Acquire(t.Context(), "job")
	testutil.Must(t, err)
	defer tenure.Release(context.Background())

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, "sh", "-c", "trap 'exit 0' WINCH; echo; while :; do sleep 0.05; done")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	ready, err := command.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, command.Start())
	_, err = io.ReadFull(ready, make([]byte, 1))
	testutil.Must(t, err)

	orders, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	testutil.Must(t, err)
	defer orders.Close()
	signals := make(chan os.Signal)
	reports := make(chan report)
	c := caller{
		job:      Job{Signals: signals},
		terminal: &terminal{fd: -1, signals: make(chan os.Signal, 1)},
		received: map[syscall.Signal]bool{},
	}
	c.terminal.signals <- syscall.SIGWINCH
	var directing sync.WaitGroup
	directing.Go(func() { c.direct(ctx, tenure, command.Process, orders, reports) })
	defer directing.Wait()
	defer close(reports)

	for range 30 { // Each signal makes the caller select once more.
		signals <- syscall.SIGUSR1
	}
	reports <- report{Group: command.Process.Pid}
	if err := command.Wait(); err != nil {
		t.Errorf("the command got no SIGWINCH: %v", err)
	}
}
