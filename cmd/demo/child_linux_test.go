package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// This test binary plays all parts: beside the test itself a worker that stands in
// for the real ones, and a parent that a test ends.
func init() {
	if len(os.Args) == 3 && os.Args[1] == workerFlag && strings.HasPrefix(os.Args[2], "stand-in") {
		os.Exit(childMain(os.Args[2], standIn, os.Stdin, os.Stdout, os.Stderr))
	}
	beChild()
	switch state := os.Getenv("DEMO_TEST_PARENT"); state {
	case "":
	case "whole demo":
		os.Exit(run(os.Args[1:], os.Getenv, os.Stdout, os.Stderr))
	default:
		beParent(state)
	}
}

// standIn tells its own process id, now and then, until it is told to quit.
func standIn(ctx context.Context, cfg childConfig, send func(event)) error {
	switch cfg.Name {
	case "stand-in of its own": // one that its parent's death does not reach
		_ = unix.Prctl(unix.PR_SET_PDEATHSIG, 0, 0, 0, 0)
	case "stand-in that fails":
		return errors.New("as it was told to")
	}
	for ctx.Err() == nil {
		send(event{What: evReady, Token: ownership.Token(os.Getpid())})
		time.Sleep(time.Millisecond)
	}
	return nil
}

// beParent starts one worker, brings it into a state, tells its process id and
// waits for its own end.
func beParent(state string) {
	name := "stand-in"
	if strings.HasPrefix(state, "orphaned") {
		name = "stand-in of its own"
	}
	c, err := newChild(newNursery(), childConfig{Name: name})
	if err != nil {
		panic(err)
	}
	<-c.out
	if strings.HasSuffix(state, "frozen") {
		if err := c.freeze(); err != nil {
			panic(err)
		}
	}
	fmt.Println(c.cmd.Process.Pid)
	if state == "panicking" {
		bufio.NewReader(os.Stdin).ReadString('\n')
		go panic("as a bug would")
	}
	select {}
}

// alive reports whether a process is there and no zombie.
func alive(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && !strings.Contains(string(status), "State:\tZ") && !strings.Contains(string(status), "State:\tX")
}

func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); alive(pid); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
			t.Fatalf("worker %d has outlived its parent", pid)
		}
	}
}

// However the parent ends, its worker ends too: running, frozen, and one that gets
// no signal at its parent's death, as on other systems than Linux.
func TestNoWorkerOutlivesItsParent(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"running", "frozen", "orphaned", "orphaned, frozen", "panicking"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			parent := exec.Command("/proc/self/exe")
			parent.Env = append(os.Environ(), "DEMO_TEST_PARENT="+state)
			parent.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that whoever adopts the worker is not of its session
			stdin, err := parent.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			stdout, err := parent.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := parent.Start(); err != nil {
				t.Fatal(err)
			}
			line, err := bufio.NewReader(stdout).ReadString('\n')
			pid, _ := strconv.Atoi(strings.TrimSpace(line))
			if err != nil || pid == 0 || !alive(pid) {
				t.Fatalf("the parent said %q: %v", line, err)
			}
			if state == "panicking" {
				fmt.Fprintln(stdin)
			} else if err := parent.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = parent.Wait()
			awaitEnd(t, pid)
		})
	}
}

// The same with the whole demo, while a worker is frozen, and its exit status.
func TestSignalEndsAll(t *testing.T) {
	testutil.SkipIfShort(t) // It needs a short lease.
	t.Parallel()
	for sig, want := range map[syscall.Signal]int{syscall.SIGINT: 130, syscall.SIGKILL: -1} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			demo := exec.Command("/proc/self/exe", "--json")
			demo.Env = append(os.Environ(), "DEMO_TEST_PARENT=whole demo")
			stdout, err := demo.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := demo.Start(); err != nil {
				t.Fatal(err)
			}
			var workers []int
			for in := json.NewDecoder(stdout); ; {
				var e entry
				if err := in.Decode(&e); err != nil {
					t.Fatalf("before a worker was frozen: %v", err)
				}
				var name string
				var pid int
				if n, _ := fmt.Sscanf(e.Text, "%s starts, process %d", &name, &pid); n == 2 {
					workers = append(workers, pid)
				}
				if e.Kind == kindFault {
					break
				}
			}
			if len(workers) != firstWorkers || slices.ContainsFunc(workers, func(pid int) bool { return !alive(pid) }) {
				t.Fatalf("workers %v", workers)
			}
			if err := demo.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			_ = demo.Wait()
			if got := demo.ProcessState.ExitCode(); got != want {
				t.Errorf("exit status %d, want %d", got, want)
			}
			for _, pid := range workers {
				awaitEnd(t, pid)
			}
		})
	}
}

func newTestChild(t *testing.T, n *nursery) (c *child, pid int) {
	t.Helper()
	c, err := newChild(n, childConfig{Name: "stand-in"})
	if err != nil {
		t.Fatal(err)
	}
	pid = int((<-c.out).Token)
	if pid != c.cmd.Process.Pid || pid == os.Getpid() {
		t.Fatalf("the worker says it is process %d", pid)
	}
	return c, pid
}

func TestFrozenWorkerDoesNothing(t *testing.T) {
	t.Parallel()
	n := newNursery()
	defer n.close()
	c, pid := newTestChild(t, n)
	defer c.kill()
	if err := c.freeze(); err != nil {
		t.Fatal(err)
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if !strings.Contains(string(status), "State:\tT") {
		t.Fatalf("it is not stopped:\n%s", status)
	}
	c.quit() // lies in its pipe
	if err := c.thaw(); err != nil {
		t.Fatal(err)
	}
	for range c.out { // until it has obeyed
	}
	if err := c.wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.freeze(); err == nil {
		t.Fatal("a worker that has ended can be frozen")
	}
}

func TestFrozenWorkerIsKilled(t *testing.T) {
	t.Parallel()
	n := newNursery()
	defer n.close()
	c, pid := newTestChild(t, n)
	if err := c.freeze(); err != nil {
		t.Fatal(err)
	}
	c.kill()
	c.kill() // again: nothing
	if alive(pid) {
		t.Fatal("it lives")
	}
}

func TestWorkerThatFailsIsHeard(t *testing.T) {
	t.Parallel()
	n := newNursery()
	defer n.close()
	c, err := newChild(n, childConfig{Name: "stand-in that fails"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.kill()
	if e := <-c.out; e.What != evFailed || e.Error != "as it was told to" {
		t.Fatalf("%+v", e)
	}
	if err := c.wait(t.Context()); err == nil || err.Error() != "as it was told to" {
		t.Fatalf("it ended with %v", err)
	}
	d, pid := newTestChild(t, n)
	defer d.kill()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for e := range d.out {
		if e.What == evFailed && strings.Contains(e.Error, "killed") {
			return
		}
	}
	t.Fatal("nothing was heard of its death")
}
