//go:build linux

package kafka_test

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/testutil"
)

// javaProcess is a JVM that runs testdata/Consumers.java, and adds its events to a log.
type javaProcess struct {
	t     *testing.T
	stdin io.Writer
	kill  func() // returns when all events are in the log
}

func startJavaProcess(t *testing.T, java, brokers []string, group string, log *deliveryLog) *javaProcess {
	cmd := exec.Command(java[0], slices.Concat(java[1:], []string{
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "testdata/Consumers.java", strings.Join(brokers, ","), group,
	})...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	testutil.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			var e deliveryEvent
			if _, err := fmt.Sscan(lines.Text(), &e.kind, &e.member, &e.topic, &e.partition, &e.offset, &e.at); err != nil {
				t.Errorf("Java printed %q: %v", lines.Text(), err)
				continue
			}
			log.add(e)
		}
	})
	kill := sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	return &javaProcess{t: t, stdin: stdin, kill: kill}
}

func (p *javaProcess) send(words ...string) {
	p.t.Helper()
	_, err := fmt.Fprintln(p.stdin, strings.Join(words, " "))
	testutil.Must(p.t, err)
}
