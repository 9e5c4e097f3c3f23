package quickstart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// buildService compiles a page's program as it stands there, and returns the executable.
func buildService(t *testing.T, name string) string {
	page, err := os.ReadFile("../../" + name)
	testutil.Must(t, err)
	block := regexp.MustCompile("(?s)```go\n(package main\n.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("%s has no program", name)
	}
	return buildProgram(t, string(block[1]))
}

func buildProgram(t *testing.T, program string) string {
	source := filepath.Join(t.TempDir(), "reporter.go")
	testutil.Must(t, os.WriteFile(source, []byte(program), 0o600))
	return child.WorkTree.Build(t, ".", source)
}

// A replica is one process of a page's program.
type replica struct {
	*child.Process
	log child.Log
}

func startReplica(t *testing.T, executable string, args ...string) *replica {
	r := &replica{}
	cmd := exec.CommandContext(t.Context(), executable, args...)
	cmd.Stderr = &r.log
	r.Process = child.Run(t, "the replica", cmd, nil)
	t.Cleanup(func() {
		<-r.Done()
		if t.Failed() {
			t.Logf("process %d logged:\n%s", r.Pid(), &r.log)
		}
	})
	return r
}

var wrote = regexp.MustCompile(`wrote with token (\d+)\n`)

// writes returns the token of each write so far.
func (r *replica) writes(t *testing.T) []ownership.Token {
	var tokens []ownership.Token
	for _, m := range wrote.FindAllStringSubmatch(r.log.String(), -1) {
		token, err := strconv.ParseInt(m[1], 10, 64)
		testutil.Must(t, err)
		tokens = append(tokens, ownership.Token(token))
	}
	return tokens
}

func (r *replica) terminate(t *testing.T) {
	r.Signal(syscall.SIGTERM)
	if status := r.AwaitExit().ExitCode(); status != 0 {
		t.Errorf("SIGTERM ended process %d with status %d, want 0", r.Pid(), status)
	}
}

// awaitLeader waits until one of the replicas has made some writes, and returns it and the others, which must have made none.
func awaitLeader(t *testing.T, replicas []*replica, writes int) (leader *replica, standbys []*replica) {
	index := -1
	testutil.Until(t, time.Minute, fmt.Sprintf("a replica has made %d writes", writes), func() bool {
		index = slices.IndexFunc(replicas, func(r *replica) bool { return len(r.writes(t)) >= writes })
		return index >= 0
	})
	standbys = slices.Concat(replicas[:index], replicas[index+1:])
	for _, r := range standbys {
		if tokens := r.writes(t); len(tokens) > 0 {
			t.Fatalf("a second replica wrote, with tokens %v", tokens)
		}
	}
	return replicas[index], standbys
}

// testService starts three replicas together on an empty server, stops the leader and then the others, and returns the first
// leader's token.
func testService(t *testing.T, executable, serverFlag, server string) ownership.Token {
	refused := startReplica(t, executable, serverFlag, server)
	if status := refused.AwaitExit().ExitCode(); status != 1 || !strings.Contains(refused.log.String(), "AllowSingleReplica") {
		t.Fatalf("without -dev: status %d; want 1 and an error that names the setting", status)
	}

	var replicas []*replica
	for range 3 {
		replicas = append(replicas, startReplica(t, executable, "-dev", serverFlag, server))
	}
	for _, r := range replicas {
		testutil.Until(t, 3*time.Minute, "each replica has started", func() bool {
			return strings.Contains(r.log.String(), "waiting to lead")
		})
	}
	leader, standbys := awaitLeader(t, replicas, 3)

	signalled := time.Now()
	leader.terminate(t)
	successor, standbys := awaitLeader(t, standbys, 1)
	handover := time.Since(signalled)
	t.Logf("the successor wrote %v after SIGTERM", handover)
	// Without a release, the lease would last for at least two thirds of the TTL.
	if limit := (ownership.Timing{}).WithDefaults().TTL / 2; handover > limit {
		t.Errorf("the handover took %v, want at most %v", handover, limit)
	}
	tokens := slices.Compact(leader.writes(t))
	if next := successor.writes(t)[0]; len(tokens) != 1 || next <= tokens[0] {
		t.Errorf("the leader wrote with tokens %v and its successor with %d; want one token, and then a higher one", tokens, next)
	}
	standbys[0].terminate(t)
	successor.terminate(t)
	return tokens[0]
}
