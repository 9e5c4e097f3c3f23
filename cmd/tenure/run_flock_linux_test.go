package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A scenario runs on a terminal of its own, once with flock(1) and once with tenure run. $L is either of them, up to
// the command. The result is every <word> on the terminal, and then how the shell ended.
type scenario struct {
	name   string
	shell  string // It runs script. The default is bash.
	script string // If it is empty, the steps type into an interactive bash.
	steps  []action
	want   string
	flock  string // The result with flock, where tenure differs on purpose.
}

// scenarioFiles are the executable files in each scenario's directory.
var scenarioFiles = map[string]string{
	"nap":       "#!/bin/sh\necho '<ready>'; exec sleep 60",
	"ask":       "#!/bin/sh\necho '<ready>' >&2; read p; echo \"<$p>\"",
	"password":  "#!/bin/sh\nexec 3</dev/tty; stty -echo <&3; echo '<ready>' >&2; read p <&3; stty echo <&3; echo \"<$p>\"",
	"pager":     "#!/bin/sh\nread line; stty -echo </dev/tty; echo $line; read key </dev/tty; echo \"<$key>\"; : >gate; cat",
	"gated":     "#!/bin/sh\necho '<ready>'; until [ -e gate ]; do sleep 0.02; done",
	"plain":     `echo "<${0##*/}:$1>"; exit 3`,
	"bin/local": `echo "<${0##*/}:$1>"`,
	"binary":    "\x7fELF\x00\x00\n",
}

const ctrlC, ctrlBackslash, ctrlZ = "\x03", "\x1c", "\x1a"

var (
	ready     = see("<ready>")
	interrupt = []action{ready, press(ctrlC)}
	answer    = []action{ready, press("yes\n")}
	// answerAndInterrupt presses Ctrl-C while the job has the terminal.
	answerAndInterrupt = []action{ready, press("yes\n"), see("<yes>"), ready, press(ctrlC)}
)

var scenarios = []scenario{
	{name: "exit status", script: `$L sh -c 'exit 7'; echo "<$?>"`, want: "7 exit status 0"},
	{name: "status 130 without Ctrl-C", script: `$L sh -c 'read p; exit 130'; echo "<$?>"`, steps: []action{press("\n")}, want: "130 exit status 0"},
	{name: "command kills itself", script: `$L sh -c 'kill -INT $$'; echo "<$?>"`, want: "130 exit status 0"},

	{name: "Ctrl-C alone", script: `exec $L ./nap`, steps: interrupt, want: "ready signal: interrupt"},
	{name: "Ctrl-C in a script", script: `$L ./nap; echo "<next>"`, steps: interrupt, want: "ready signal: interrupt"},
	{name: "Ctrl-C in an sh script", shell: "sh", script: `$L ./nap; echo "<next>"`, steps: interrupt, want: "ready signal: interrupt"},
	{name: "Ctrl-C in a loop", script: `for i in 1 2; do $L ./nap; done`, steps: interrupt, want: "ready signal: interrupt"},
	{name: "Ctrl-C in a pipeline", script: `sleep 60 | $L ./nap | cat; echo "<next>"`, steps: interrupt, want: "ready signal: interrupt"},
	{name: "Ctrl-C after a prompt", script: `$L sh -c './ask; exec ./nap'; echo "<next>"`, steps: answerAndInterrupt, want: "ready yes ready signal: interrupt"},
	{
		name:  "Ctrl-C under setsid",
		steps: []action{enter(`$L setsid sh -c 'sleep 0.5; exec timeout --foreground 5 ./nap'`), ready, press(ctrlC), enter(`echo "<$?>"; exit`)},
		want:  "ready 130 exit status 0",
	},
	{
		name:  "Ctrl-C in an interactive loop",
		steps: []action{enter(`for i in 1 2; do $L ./nap; done`), ready, press(ctrlC), enter(`echo "<$?>"; exit`)},
		want:  "ready 130 exit status 0",
	},
	{
		name:   "Ctrl-C while waiting for the lock",
		script: `setsid $L ./gated & read go; $L echo "<ran>"; echo "<next>"`,
		steps:  []action{ready, press("\n"), awaitWaiter, press(ctrlC), awaitShell, openGate},
		want:   "ready signal: interrupt",
	},
	{
		name:   "Ctrl-C trapped",
		script: `$L sh -c 'trap "exit 0" INT; ./nap'; echo "<$?>"`,
		steps:  interrupt,
		want:   "ready 0 exit status 0",
		flock:  "ready signal: interrupt",
	},
	{name: `Ctrl-\ alone`, script: `exec $L ./nap`, steps: []action{ready, press(ctrlBackslash)}, want: "ready signal: quit"},
	{name: `Ctrl-\ in a script`, script: `$L ./nap; echo "<$?>"`, steps: []action{ready, press(ctrlBackslash)}, want: "ready 131 exit status 0"},
	{
		name:   `Ctrl-\ in a loop`,
		script: `for i in 1 2; do $L ./nap; echo "<$?>"; done`,
		steps:  []action{ready, press(ctrlBackslash), ready, press(ctrlBackslash)},
		want:   "ready 131 ready 131 exit status 0",
	},
	{
		name:   "Ctrl-C arrives once",
		script: `trap : INT; $L sh -c 'trap "echo \<int\>" INT; (trap "" INT; ./gated; sleep 0.5) & until wait; do :; done'; $L true`,
		steps:  []action{ready, press(ctrlC), see("<int>"), openGate},
		want:   "ready int exit status 0",
	},
	{name: "SIGTERM to the group", script: `exec $L ./nap`, steps: []action{ready, signalShellGroup(syscall.SIGTERM)}, want: "ready signal: terminated"},

	{name: "prompt in a script", script: `$L ./ask; ./ask`, steps: []action{ready, press("a\n"), ready, press("b\n")}, want: "ready a ready b exit status 0"},
	{name: "prompt under timeout", script: `$L timeout --foreground 60 ./ask; true`, steps: answer, want: "ready yes exit status 0"},
	{name: "prompt under two locks", script: `$L ${L/job/other} ./ask; true`, steps: answer, want: "ready yes exit status 0"},
	{name: "first in a pipeline", script: `$L ./ask | tee log`, steps: answer, want: "ready yes exit status 0"},
	{name: "middle of a pipeline", script: `./ask | $L tr y Y | cat`, steps: answer, want: "ready Yes exit status 0"},
	{name: "last in a pipeline", script: `./password | $L tr y Y`, steps: answer, want: "ready Yes exit status 0"},
	{name: "password with stdin redirected", script: `$L ./password </dev/null; true`, steps: answer, want: "ready yes exit status 0"},
	{name: "pager", script: `$L ./gated | ./pager`, steps: answer, want: "ready yes exit status 0"},
	{
		name:  "prompt and then pager",
		steps: []action{enter(`$L sh -c './ask; ./gated >/dev/null' | ./pager`), ready, press("yes\n"), see("<yes>"), press("q\n"), enter("exit")},
		want:  "ready yes q exit status 0",
	},
	{
		name:  "prompt in a command substitution",
		steps: []action{enter(`echo $($L ./ask)`), ready, press("yes\n"), enter("exit")},
		want:  "ready yes exit status 0",
	},
	{
		name:   "window size",
		script: `$L sh -c 'trap ": >gate" WINCH; ./gated & wait; wait'; true`,
		steps:  []action{ready, resize},
		want:   "ready exit status 0",
	},
	{name: "closed pipe", script: `$L yes '<y>' | head -1; echo "<${PIPESTATUS[0]}>"`, want: "y 141 exit status 0"},

	{
		name:  "background",
		steps: []action{enter(`$L ./gated &`), ready, press(`echo "<$((1+1))>"; : >gate; wait $!; exit` + "\n")},
		want:  "ready 2 exit status 0",
	},
	{
		name:  "background prompt",
		steps: []action{enter(`set -b; $L ./ask &`), see("Stopped"), press("fg; exit\nyes\n")},
		want:  "ready yes exit status 0",
	},
	{
		name:  "Ctrl-Z",
		steps: []action{enter(`$L ./gated`), ready, press(ctrlZ), see("^Z"), openGate, enter(`echo "<$?>"; fg; exit 0`)},
		want:  "ready 0 exit status 0",
		flock: "ready 148 exit status 0",
	},
	{
		name:  "Ctrl-Z in a pipeline",
		steps: []action{enter(`$L ./gated | cat`), ready, press(ctrlZ), see("^Z"), openGate, enter(`echo "<$?>"; fg; exit 0`)},
		want:  "ready 0 exit status 0",
		flock: "ready 148 exit status 0",
	},
	{
		name:  "Ctrl-Z in a script",
		steps: []action{enter(`bash -c '$L ./gated; exit 5'`), ready, press(ctrlZ), see("Stopped"), openGate, only("tenure", awaitRelease), enter("fg; exit")},
		want:  "ready exit status 5",
	},

	{
		name:   "inherited descriptors",
		script: `$L sh -c 'for n in 3 4 5 9; do echo "<$n>" >&$n; done' 3>&1 4>&1 5>&1 9>&1`,
		want:   "3 4 5 9 exit status 0",
	},
	{name: "descriptor between the pipes", script: `$L sh -c 'echo "<4>" >&4; echo "<6>" >&6' 4>&1 6>&1`, want: "4 6 exit status 0"},
	{name: "no shebang", script: `$L ./plain a`, want: "plain:a exit status 3"},
	{name: "no shebang in PATH", script: `PATH=$PWD/bin:$PATH; $L local a`, want: "local:a exit status 0"},
	{name: "relative PATH", script: `PATH=bin::$PATH; $L local a; $L plain b`, want: "local:a plain:b exit status 3"},
	{name: "no PATH", script: `export -n PATH; $L echo "<found>"`, want: "found exit status 0"},
	{
		name:   "unknown binary format",
		script: `sh ./binary; direct=$?; $L ./binary; echo "<$(($? - direct))>"`,
		want:   "0 exit status 0",
	},
	{name: "missing command", script: `$L ./missing`, want: "exit status 127", flock: "exit status 69"},
	{
		name:   "background process",
		script: `$L sh -c '(./gated >/dev/null; echo "<late>") &'; echo "<next>"; $L true`,
		steps:  []action{only("tenure", see("waiting for")), only("flock", see("<next>")), openGate},
		want:   "late next exit status 0",
		flock:  "next late exit status 0",
	},
}

func TestRunStandsInForFlock(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	if err := exec.Command("env", "--default-signal", "flock", "--version").Run(); err != nil {
		t.Skip("left out: it needs flock(1) and env --default-signal:", err)
	}
	slots := make(chan struct{}, 8) // The scenarios mostly wait, so -parallel is too low a limit.
	var all sync.WaitGroup
	for _, s := range scenarios {
		for tool, want := range map[string]string{"tenure": s.want, "flock": cmp.Or(s.flock, s.want)} {
			all.Go(func() {
				slots <- struct{}{}
				defer func() { <-slots }()
				t.Run(s.name+"/"+tool, func(t *testing.T) {
					if got := s.play(t, tool); got != want {
						t.Errorf("got %q, want %q", got, want)
					}
				})
			})
		}
	}
	all.Wait()
}

// pseudoTerminal is a shell on a pseudo-terminal.
type pseudoTerminal struct {
	*testing.T
	tool, directory string
	tenure          cli
	shell           *exec.Cmd
	keyboard        *os.File
	screen          transcript
	seen            int // the length of the screen's text that steps have consumed
}

var markedWord = regexp.MustCompile(`<([\w:]+)>`)

func (s scenario) play(t *testing.T, tool string) string {
	c := &pseudoTerminal{T: t, tool: tool, directory: t.TempDir()}
	c.start(s)
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		io.Copy(&c.screen, c.keyboard) // It ends when no process has the terminal open.
	}()
	for _, step := range s.steps {
		step(c)
	}
	awaitShell(c)
	testutil.Until(t, patience, "the terminal is closed", func() bool {
		select {
		case <-closed:
			return true
		default:
			return false
		}
	})
	awaitRelease(c)
	c.shell.Wait()
	var words []string
	for _, match := range markedWord.FindAllStringSubmatch(c.screen.String(), -1) {
		words = append(words, match[1])
	}
	return strings.Join(append(words, strings.TrimSuffix(c.shell.ProcessState.String(), " (core dumped)")), " ")
}

func (c *pseudoTerminal) path(name string) string { return filepath.Join(c.directory, name) }

// createFiles keeps other tests from forking, because a file that a child has open for writing cannot be executed.
func (c *pseudoTerminal) createFiles() {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	testutil.Must(c.T, os.Mkdir(c.path("bin"), 0o700))
	testutil.Must(c.T, os.Mkdir(c.path("tools"), 0o700))
	for name, text := range scenarioFiles {
		testutil.Must(c.T, os.WriteFile(c.path(name), []byte(text), 0o700))
	}
	self, err := os.Executable()
	testutil.Must(c.T, err)
	testutil.Must(c.T, os.Symlink(self, c.path("tools/tenure")))
}

func (c *pseudoTerminal) start(s scenario) {
	c.createFiles()
	wrapper := "flock job"
	if c.tool == "tenure" {
		c.tenure, _, _ = onCassandra(c.T)
		wrapper = "tenure " + strings.Join(c.tenure.flags, " ") + " --ttl=2m run job --" // Only a release frees the lock in time.
	}
	args := []string{"bash", "--norc", "--noediting", "-i"}
	if s.script != "" {
		args = []string{cmp.Or(s.shell, "bash"), "-c", s.script}
	}
	screen := c.openTerminal()
	defer screen.Close()
	// The shell must not inherit the signals that this process ignores.
	c.shell = exec.Command("sh", append([]string{"-c", `ulimit -c 0; exec env --default-signal "$@"`, "sh"}, args...)...)
	c.shell.Dir = c.directory
	c.shell.Env = []string{"L=" + wrapper, "PATH=" + c.directory + "/tools:" + os.Getenv("PATH"), "PS1=" + prompt, "HISTFILE=", "GORACE=" + os.Getenv("GORACE")}
	c.shell.Stdin, c.shell.Stdout, c.shell.Stderr = screen, screen, screen
	c.shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	testutil.Must(c.T, c.shell.Start())
	c.Cleanup(func() {
		if c.Failed() {
			c.Logf("the terminal shows:\n%s", &c.screen)
		}
		if c.shell.ProcessState == nil {
			c.killSession()
			c.shell.Wait()
		}
	})
}

func (c *pseudoTerminal) openTerminal() *os.File {
	var err error
	c.keyboard, err = os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	testutil.Must(c.T, err)
	c.Cleanup(func() { c.keyboard.Close() })
	testutil.Must(c.T, unix.IoctlSetPointerInt(int(c.keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(c.keyboard.Fd()), unix.TIOCGPTN)
	testutil.Must(c.T, err)
	screen, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	testutil.Must(c.T, err)
	return screen
}

// session returns the processes in the shell's session.
func (c *pseudoTerminal) session() (pids []int) {
	entries, err := os.ReadDir("/proc")
	testutil.Must(c.T, err)
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if id, _ := unix.Getsid(pid); id == c.shell.Process.Pid {
			pids = append(pids, pid)
		}
	}
	return pids
}

func (c *pseudoTerminal) killSession() {
	for _, pid := range c.session() {
		syscall.Kill(pid, syscall.SIGKILL)
	}
}

type action func(*pseudoTerminal)

// see waits for text that earlier steps have not seen.
func see(text string) action {
	return func(c *pseudoTerminal) {
		testutil.Until(c.T, patience, "the terminal shows "+text, func() bool { return strings.Contains(c.screen.String()[c.seen:], text) })
		c.seen += strings.Index(c.screen.String()[c.seen:], text) + len(text)
	}
}

func press(keys string) action {
	return func(c *pseudoTerminal) {
		_, err := c.keyboard.WriteString(keys)
		testutil.Must(c.T, err)
	}
}

const prompt = "prompt% "

// enter types a line at the next prompt of the interactive shell.
func enter(line string) action {
	return func(c *pseudoTerminal) {
		see(prompt)(c)
		press(line + "\n")(c)
	}
}

func only(tool string, s action) action {
	return func(c *pseudoTerminal) {
		if c.tool == tool {
			s(c)
		}
	}
}

func signalShellGroup(s syscall.Signal) action {
	return func(c *pseudoTerminal) { testutil.Must(c.T, syscall.Kill(-c.shell.Process.Pid, s)) }
}

func openGate(c *pseudoTerminal) { testutil.Must(c.T, os.WriteFile(c.path("gate"), nil, 0o600)) }

func resize(c *pseudoTerminal) {
	testutil.Must(c.T, unix.IoctlSetWinsize(int(c.keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 10, Col: 40}))
}

func awaitShell(c *pseudoTerminal) {
	testutil.Until(c.T, patience, "the shell has ended", func() bool { return !running(c.shell.Process.Pid) })
}

func awaitRelease(c *pseudoTerminal) {
	testutil.Until(c.T, patience, "the lock is free", func() bool {
		if c.tool == "flock" {
			return exec.Command("flock", "-n", c.path("job"), "true").Run() == nil
		}
		return strings.Contains(c.tenure.want(0, "", "holder", "job"), "(vacant)")
	})
}

func awaitWaiter(c *pseudoTerminal) {
	testutil.Until(c.T, patience, "a process waits for the lock", func() bool {
		if c.tool == "tenure" {
			return len(c.tenure.queue("job").Waiters) == 1
		}
		return slices.ContainsFunc(c.session(), func(pid int) bool {
			name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
			return string(name) == "flock\n"
		})
	})
}
