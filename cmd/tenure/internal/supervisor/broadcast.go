//go:build linux || darwin || freebsd

package supervisor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A broadcast is a signal that its sender gives to every process of a service, as systemd does by default. The command
// has then received the signal already, and many programs skip their clean-up at a second one.
//
//  1. A witness process reports the signals that it receives. Only a broadcast reaches both the witness and the caller.
//  2. The caller's signal is held for broadcastWindow, because systemd signals the main process first.
//  3. One report cancels one held signal. All other signals are forwarded, so a failed witness loses none.
const (
	broadcastWindow = 8 * tick
	// reportLifetime is how long a report waits for the caller's signal.
	reportLifetime = time.Second
	// repeatWindow merges the two signals of timeout(1), which signals its child and then its own process group.
	repeatWindow = 10 * time.Millisecond
)

// arrival is a signal and the value of now at which the supervisor learnt of it.
type arrival struct {
	signal syscall.Signal
	at     time.Duration
}

// signalFilter decides which of the caller's signals are broadcasts.
type signalFilter struct {
	held, reported []arrival
}

// next removes a held signal that can be decided at this time, and returns 0 if there is none.
func (f *signalFilter) next(at time.Duration) (s syscall.Signal, broadcast bool) {
	f.reported = slices.DeleteFunc(f.reported, func(r arrival) bool { return at > r.at+reportLifetime })
	if len(f.held) == 0 {
		return 0, false
	}
	first := f.held[0]
	if i := slices.IndexFunc(f.reported, func(r arrival) bool { return r.signal == first.signal }); i >= 0 {
		f.reported = slices.Delete(f.reported, i, i+1)
		f.held = f.held[1:]
		return first.signal, true
	}
	if at < first.at+broadcastWindow {
		return 0, false
	}
	f.held = slices.DeleteFunc(f.held, func(h arrival) bool { return h.signal == first.signal && h.at <= first.at+repeatWindow })
	return first.signal, false
}

// witness is a shell that prints the number of each signal that it receives. The supervisor cannot be the witness: killall,
// pidof and start-stop-daemon can select it together with the caller, by their executable, and leave out the command.
type witness struct {
	process *os.Process
	input   *os.File              // The shell ends when this pipe closes.
	signals <-chan syscall.Signal // It is nil if the shell does not run.
}

func witnessScript() string {
	var script strings.Builder
	script.WriteString("read signal_witness; ")
	for _, s := range forwardedSignals {
		fmt.Fprintf(&script, "trap 'echo %d; again=1' %[1]d; ", s)
	}
	script.WriteString(`again=1; while [ "$again" ]; do again=; read signal_witness; done`) // A trap interrupts read.
	return script.String()
}

// startWitness returns a witness without signals if the shell cannot start, as in an image that has none.
func startWitness() *witness {
	theirInput, input, err := os.Pipe()
	if err != nil {
		return &witness{}
	}
	defer theirInput.Close()
	w := &witness{input: input}
	output, theirOutput, err := os.Pipe()
	if err != nil {
		return w
	}
	defer theirOutput.Close()
	w.process, err = os.StartProcess("/bin/sh", []string{"sh", "-c", witnessScript()}, &os.ProcAttr{
		Env: []string{}, Files: []*os.File{theirInput, theirOutput, theirOutput}, Sys: &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		output.Close()
		return w
	}
	w.signals = receive[syscall.Signal](output)
	return w
}

// begin starts the reports. Call it once the command exists, because an earlier broadcast did not reach the command.
func (w *witness) begin() {
	_, _ = w.input.WriteString("\n") // It fails if the shell does not run.
}

// close also collects the shell, because process 1 of a container may never do that.
func (w *witness) close() {
	w.input.Close()
	if w.signals != nil && w.process.Kill() == nil {
		_, _ = w.process.Wait()
	}
}

// pid returns 0 if the shell does not run.
func (w *witness) pid() int {
	if w.process == nil {
		return 0
	}
	return w.process.Pid
}
