//go:build linux

package throughput_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A counter returns the command of one side.
type counter func(counterSpec) *exec.Cmd

var workerCounter counter = func(s counterSpec) *exec.Cmd {
	text, _ := json.Marshal(s) // Strings cannot fail.
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), counterVariable+"="+string(text))
	return cmd
}

// streamsCounter compiles a peer in testdata. Without options, its JVM has the default compilers and collector.
func streamsCounter(b *testing.B, class string, options ...string) counter {
	java, jars := cluster.KafkaStreams(b)
	classes := b.TempDir()
	javac := exec.CommandContext(b.Context(), java, "-cp", jars, "com.sun.tools.javac.Main", "-d", classes, "testdata/"+class+".java")
	if output, err := javac.CombinedOutput(); err != nil {
		b.Fatalf("compiling the peer: %v\n%s", err, output)
	}
	return func(s counterSpec) *exec.Cmd {
		args := []string{"-Xmx1g", "-Djava.io.tmpdir=" + s.Folder, "-cp", classes + ":" + jars, class, s.Broker, s.Group, s.In, s.Out, string(s.Job)}
		return exec.Command(java, slices.Concat(options, args)...)
	}
}

type counterProcess struct {
	*child.Process
	b       *testing.B
	began   time.Time
	in      io.Writer
	reports *json.Decoder
}

// start logs the process's errors if the benchmark fails or is verbose.
func (c counter) start(b *testing.B, s counterSpec) *counterProcess {
	cmd := c(s)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	testutil.Must(b, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(b, err)
	p := &counterProcess{b: b, began: time.Now(), in: in, reports: json.NewDecoder(out)}
	p.Process = child.Run(b, cmd.Path, cmd, nil)
	b.Cleanup(func() {
		p.Kill()
		if stderr.Len() > 0 && (b.Failed() || testing.Verbose()) {
			b.Log(stderr.String())
		}
	})
	return p
}

// processorTime returns the user and system time of all threads so far.
func (p *counterProcess) processorTime() time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
	testutil.Must(p.b, err)
	_, fields, _ := strings.Cut(string(stat), ") ")
	var user, system int64
	_, err = fmt.Sscan(strings.Join(strings.Fields(fields)[11:], " "), &user, &system)
	testutil.Must(p.b, err)
	return time.Duration(user+system) * tick
}

// report is only for the Worker.
func (p *counterProcess) report() (r counterReport) {
	limit := time.AfterFunc(countPatience, p.Kill)
	defer limit.Stop()
	_, err := fmt.Fprintln(p.in)
	testutil.Must(p.b, err)
	testutil.Must(p.b, p.reports.Decode(&r))
	return r
}
