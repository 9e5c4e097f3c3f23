// Package child builds programs, and runs them as processes that can be stopped and killed for real.
//
// [WorkTree] and [Release] build the current and the released version of a program. [Run] starts any command. [Start] starts the
// test's own binary, which tells its parent, line by line, what it does:
//
//	func TestMain(m *testing.M) {
//		if spec := os.Getenv(variable); spec != "" {
//			work(spec) // this is a child: tell by child.NewTeller, end when the input ends
//			return
//		}
//		os.Exit(cluster.Run(m))
//	}
package child

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
)

// Process is one child, as its parent sees it.
type Process struct {
	t     testing.TB
	name  string
	cmd   *exec.Cmd
	stdin io.WriteCloser
	ended chan struct{}
}

// Start starts this binary with spec, as JSON, in the variable. listen gets every line that
// the child writes, one after the other. The process is killed with the test, unless it has
// ended.
func Start(t testing.TB, name, variable string, spec any, listen func(line []byte)) *Process {
	t.Helper()
	return StartBinary(t, os.Args[0], name, variable, spec, listen)
}

// StartBinary is Start for another build of this binary.
func StartBinary(t testing.TB, binary, name, variable string, spec any, listen func(line []byte)) *Process {
	t.Helper()
	text, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(binary)
	cmd.Env = append(os.Environ(), variable+"="+string(text))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := Run(t, name, cmd, listen)
	p.stdin = stdin
	return p
}

// Run starts a command, which is killed with the test unless it has ended. If listen is not nil, it gets every line of the standard
// output, and also of the standard error unless cmd.Stderr is set. The input is the caller's, so the process does not support Tell,
// EndInput and Leave.
func Run(t testing.TB, name string, cmd *exec.Cmd, listen func(line []byte)) *Process {
	t.Helper()
	var out io.Reader
	if listen != nil {
		var err error
		if out, err = cmd.StdoutPipe(); err != nil {
			t.Fatal(err)
		}
		if cmd.Stderr == nil {
			cmd.Stderr = cmd.Stdout
		}
	}
	dieWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &Process{t: t, name: name, cmd: cmd, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		if listen != nil {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				listen(lines.Bytes())
			}
		}
		_ = cmd.Wait() // AwaitExit returns the result.
	}()
	t.Cleanup(p.Kill)
	return p
}

// Tell writes a line to the child's input.
func (p *Process) Tell(line string) { _, _ = io.WriteString(p.stdin, line+"\n") }

// Pid returns the process's ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal. The test fails if the process has exited.
func (p *Process) Signal(signal os.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(signal); err != nil {
		p.t.Fatalf("sending %q to %s: %v", signal, p.name, p.withExitStatus(err))
	}
}

// withExitStatus appends the exit code or the fatal signal to err if the process has exited.
func (p *Process) withExitStatus(err error) error {
	if !p.Ended() {
		return err
	}
	return fmt.Errorf("%w (%s)", err, p.cmd.ProcessState)
}

// End sends a signal, unless the process has exited. It returns when the process has exited and its output has been read.
func (p *Process) End(signal os.Signal) {
	_ = p.cmd.Process.Signal(signal)
	<-p.ended
}

// Kill ends the process as a crash would.
func (p *Process) Kill() { p.End(os.Kill) }

// AwaitExit returns how the process has exited. The test fails if that takes over a minute.
func (p *Process) AwaitExit() *os.ProcessState {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		p.t.Fatalf("%s does not exit", p.name)
	}
	return p.cmd.ProcessState
}

// Done is closed when the process has exited and its output has been read.
func (p *Process) Done() <-chan struct{} { return p.ended }

// Ended reports whether the process has exited.
func (p *Process) Ended() bool { return wake.IsClosed(p.ended) }

// EndInput is Leave without the wait.
func (p *Process) EndInput() { _ = p.stdin.Close() }

// Leave ends the process's input, and waits until it has closed what it has and ended.
func (p *Process) Leave() {
	p.t.Helper()
	p.EndInput()
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		p.t.Errorf("%s does not end", p.name)
		p.Kill()
	}
}

// Log collects the output of a process, and can be read while the process runs.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write appends to the log.
func (l *Log) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(text)
}

// String returns the output so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Teller is the child's side: it writes lines of JSON.
type Teller struct {
	mu  sync.Mutex
	out *json.Encoder
}

// NewTeller returns the Teller of this process.
func NewTeller() *Teller { return &Teller{out: json.NewEncoder(os.Stdout)} }

// Say writes one line.
func (c *Teller) Say(line any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Encode(line)
}
