//go:build linux

package kafka_test

import (
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// javaProcess is a JVM that runs testdata/Consumers.java, and adds its events to a log.
type javaProcess struct {
	*child.Process
	t     *testing.T
	stdin io.Writer
}

func startJavaProcess(t *testing.T, java, brokers []string, group string, log *deliveryLog) *javaProcess {
	cmd := exec.Command(java[0], slices.Concat(java[1:], []string{
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "testdata/Consumers.java", strings.Join(brokers, ","), group,
	})...)
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	testutil.Must(t, err)
	process := child.Run(t, "the JVM", cmd, func(line []byte) {
		var e deliveryEvent
		if _, err := fmt.Sscan(string(line), &e.kind, &e.member, &e.topic, &e.partition, &e.offset, &e.at); err != nil {
			t.Errorf("Java printed %q: %v", line, err)
			return
		}
		log.add(e)
	})
	return &javaProcess{Process: process, t: t, stdin: stdin}
}

func (p *javaProcess) send(words ...string) {
	p.t.Helper()
	_, err := fmt.Fprintln(p.stdin, strings.Join(words, " "))
	testutil.Must(p.t, err)
}
