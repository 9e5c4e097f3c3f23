package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// replica is a run in this process, with --listen. Its command runs until the gate is removed.
type replica struct {
	*testing.T
	address, gate string
	stderr        *transcript
	status        chan int
}

func (c cli) startReplica(owner string, onTerminal bool, flags ...string) replica {
	r := replica{T: c.T, gate: endpointtest.File(c.T, ""), stderr: new(transcript), status: make(chan int, 1)}
	var stderr io.Writer = r.stderr
	if onTerminal {
		terminal := &pseudoTerminal{T: c.T}
		screen := terminal.openTerminal()
		c.Cleanup(func() { screen.Close() })
		go io.Copy(r.stderr, terminal.keyboard)
		stderr = screen
	}
	script := `while [ -e "$0" ]; do sleep 0.02; done`
	args := slices.Concat(c.flags, []string{"--owner", owner, "run", "--listen=127.0.0.1:0"}, flags, []string{"job", "--", "sh", "-c", script, r.gate})
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(r.status)
		r.status <- execute(ctx, args, strings.NewReader(""), io.Discard, stderr)
	}()
	c.Cleanup(func() {
		cancel()
		os.Remove(r.gate)
		for range r.status {
		}
	})
	testutil.Until(c.T, patience, "the run listens", func() bool {
		r.address = regexp.MustCompile(`127\.0\.0\.1:\d+\s`).FindString(r.stderr.String())
		return r.address != ""
	})
	r.address = strings.TrimSpace(r.address)
	return r
}

// await waits until a path answers with the status and the text.
func (r replica) await(path string, status int, text string) {
	r.Helper()
	testutil.Await(r.T, patience, func() error {
		response, err := http.Get("http://" + r.address + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != status || !strings.Contains(string(body), text) {
			return fmt.Errorf("%s: %s, want %d and %q in:\n%s", path, response.Status, status, text, body)
		}
		return err
	})
}

func (r replica) awaitRole(leads bool) {
	r.Helper()
	r.await("/readyz", http.StatusOK, "ready")
	if leads {
		r.await("/leader", http.StatusOK, "leader")
		r.await("/metrics", http.StatusOK, "\ntenure_held 1\n")
	} else {
		r.await("/leader", http.StatusServiceUnavailable, "not the leader")
		r.await("/metrics", http.StatusOK, "\ntenure_held 0\n")
	}
}

// inEveryMode runs a test on Cassandra and in both of Kafka's modes.
func inEveryMode(t *testing.T, test func(c cli, flags ...string)) {
	t.Parallel()
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		c, _, _ := onCassandra(t)
		test(c)
	})
	for name, flags := range map[string][]string{"kafka": nil, "kafka queue": {"--group=app", "--queue"}} {
		t.Run(name, func(t *testing.T) {
			ttl := shortTTL(t)
			t.Parallel()
			c, _ := onKafka(t)
			test(c, append(flags, ttl)...)
		})
	}
}

func TestStandbyIsReadyAndDoesNotLead(t *testing.T) {
	inEveryMode(t, func(c cli, flags ...string) {
		leader := c.startReplica("first", false, flags...)
		leader.awaitRole(true)
		standby := c.startReplica("second", false, flags...)
		standby.awaitRole(false)
		testutil.Must(c.T, os.Remove(leader.gate))
		standby.awaitRole(true)
		if status := <-leader.status; status != 0 {
			c.Errorf("the leader's status is %d:\n%s", status, leader.stderr)
		}
		// The leader and the standby share this process. When the standby forks its command, the child inherits the leader's
		// listening socket and keeps it open until exec.
		testutil.Until(c.T, patience, "the leader's address is closed", func() bool {
			connection, err := net.Dial("tcp", leader.address)
			if err == nil {
				connection.Close()
			}
			return err != nil
		})
	})
}

func TestStandbyNamesTheHolderOnlyOnATerminal(t *testing.T) {
	testutil.SkipIfShort(t)
	inEveryMode(t, func(c cli, flags ...string) {
		c.startReplica("first\x1b[2J", false, flags...).awaitRole(true)
		fromCron := c.startReplica("second", false, flags...)
		fromCron.awaitRole(false)
		typed := c.startReplica("third", true, flags...)
		const message = `tenure: waiting: "job" is held by first\x1b[2J#`
		testutil.Until(c.T, patience, "the terminal shows the holder", func() bool { return strings.Contains(typed.stderr.String(), message) })
		if text := fromCron.stderr.String(); strings.Contains(text, "waiting") {
			c.Errorf("without a terminal, the standby printed:\n%s", text)
		}
	})
}

func TestStandbyIsNotReadyDuringAnOutage(t *testing.T) {
	testutil.SkipIfShort(t) // It needs a short lease.
	t.Parallel()
	c, fake, _ := onCassandra(t)
	c.startReplica("first", false, "--ttl=2m").awaitRole(true)
	standby := c.startReplica("second", false, "--ttl=3s")
	standby.awaitRole(false)
	fake.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.Unavailable})
	standby.await("/readyz", http.StatusServiceUnavailable, "not ready")
	fake.Heal()
	standby.awaitRole(false)
}

func TestBadListenAddressFailsBeforeConnecting(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer busy.Close()
	c := cli{T: t} // Without a cluster, a later check would report that instead.
	c.want(console.ExitRunFailed, "address already in use; choose a free port", "run", "--listen", busy.Addr().String(), "job", "--", "true")
	for _, address := range []string{"", "9464", "localhost", "localhost:", ":65536", ":-1", ":http", "http://localhost:9464", "::1:9464"} {
		c.want(console.ExitUsage, fmt.Sprintf("--listen is %q: it must be HOST:PORT", address), "run", "--listen", address, "job", "--", "true")
	}
}
