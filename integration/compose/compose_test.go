// Package compose runs the demo of compose/ from nothing, as a stranger would, and sees that nothing is left of it.
package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const project = "tenure-test"

// state is what the demo's page says, as far as this test cares.
type state struct {
	Phase      string
	Made       int
	Workers    []worker
	Partitions []struct {
		Owner string
		Next  int
	}
	Late  []lateWrite
	Log   []struct{ Text string }
	Audit *struct{ Payments, Lost, Duplicated, Wrong, Refused int }
}

func (s state) owned(worker string) (partitions []int) {
	for i, p := range s.Partitions {
		if p.Owner == worker {
			partitions = append(partitions, i)
		}
	}
	return partitions
}

type lateWrite = struct{ Worker, Outcome string }

type worker = struct{ Name, Place, Condition string }

// demo is the compose project, of these files, whose page is at this port.
type demo struct {
	t     *testing.T
	port  string
	files []string
}

// run runs docker, and returns what it prints.
func (d demo) run(ctx context.Context, args ...string) (string, error) {
	c := exec.CommandContext(ctx, "docker", args...)
	c.Env = append(os.Environ(), "PAGE_PORT="+d.port)
	var out, errOut bytes.Buffer
	c.Stdout, c.Stderr = &out, &errOut
	if err := c.Run(); err != nil {
		return "", fmt.Errorf("docker %s: %w\n%s", strings.Join(args, " "), err, &errOut)
	}
	return strings.TrimSpace(out.String()), nil
}

func (d demo) tryCompose(ctx context.Context, args ...string) (string, error) {
	all := []string{"compose", "-p", project}
	for _, f := range d.files {
		all = append(all, "-f", "../../compose/"+f)
	}
	return d.run(ctx, append(all, args...)...)
}

func (d demo) compose(args ...string) string {
	d.t.Helper()
	out, err := d.tryCompose(d.t.Context(), args...)
	if err != nil {
		d.t.Fatal(err)
	}
	return out
}

// pause stops containers where they stand. Under cgroups v1 the engine gives up soon when the machine is busy, and lets
// a container go on.
func (d demo) pause(ctx context.Context, services ...string) {
	d.t.Helper()
	for _, s := range services {
		for tries := 1; ; tries++ {
			_, err := d.tryCompose(ctx, "pause", s)
			if err == nil {
				break
			}
			if !strings.Contains(err.Error(), "unable to freeze") || tries == 100 {
				d.t.Fatal(err)
			}
		}
	}
}

func (d demo) look() (s state, err error) {
	client := http.Client{Timeout: 10 * time.Second}
	answer, err := client.Get("http://127.0.0.1:" + d.port + "/state")
	if err != nil {
		return s, err
	}
	defer answer.Body.Close()
	return s, json.NewDecoder(answer.Body).Decode(&s)
}

// await waits until the page says that something is so. It gives up only where no machine, however busy, would take so
// long.
func (d demo) await(what string, is func(state) bool) state {
	d.t.Helper()
	var s state
	testutil.Await(d.t, 6*time.Minute, func() (err error) {
		s, err = d.look()
		if err != nil || !is(s) {
			return fmt.Errorf("waiting for %s: %v\n%+v", what, err, s)
		}
		return nil
	})
	return s
}

// needed skips the test where Docker, its compose plugin or an image is missing, and says what to do. Under CI it fails.
func (d demo) needed() {
	d.t.Helper()
	missing := func(what string, err error) {
		d.t.Helper()
		if os.Getenv("CI") != "" {
			d.t.Fatalf("%s: %v", what, err)
		}
		d.t.Skipf("%s: %v", what, err)
	}
	if _, err := d.run(d.t.Context(), "version"); err != nil {
		missing("install and start Docker, or run .ci/images/build as root", err)
	}
	if _, err := d.run(d.t.Context(), "compose", "version"); err != nil {
		missing("install Docker's compose plugin, or run .ci/images/compose-plugin", err)
	}
	for _, image := range []string{"golang:1.26", "cassandra:5.0.9", "apache/kafka:4.4.0"} {
		if _, err := d.run(d.t.Context(), "image", "inspect", image); err != nil {
			missing("run docker pull "+image+", or .ci/images/build as root", err)
		}
	}
}

// volumes returns those of the project's containers; they have no name that says whose they are.
func (d demo) volumes() []string {
	d.t.Helper()
	var all []string
	for _, id := range strings.Fields(d.compose("ps", "-aq")) {
		names, err := d.run(d.t.Context(), "inspect", "-f", "{{range .Mounts}}{{.Name}} {{end}}", id)
		if err != nil {
			d.t.Fatal(err)
		}
		all = append(all, strings.Fields(names)...)
	}
	return all
}

// left returns what Docker still has of the project, and of these volumes.
func (d demo) left(ctx context.Context, volumes []string) (string, error) {
	var all []string
	there, faults := d.run(ctx, "volume", "ls", "-q")
	for _, v := range volumes {
		if strings.Contains(there, v) {
			all = append(all, "volume "+v)
		}
	}
	for _, what := range []string{"container", "network", "volume"} {
		args := []string{what, "ls", "-q", "--filter", "label=com.docker.compose.project=" + project}
		if what == "container" {
			args = append(args, "-a")
		}
		out, err := d.run(ctx, args...)
		faults = errors.Join(faults, err)
		if out != "" {
			all = append(all, what+"s "+strings.ReplaceAll(out, "\n", " "))
		}
	}
	return strings.Join(all, ", "), faults
}

// up starts the demo from nothing, and returns when its page serves. In the end a worker is paused, and down leaves
// nothing all the same.
func up(t *testing.T, files ...string) demo {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	l.Close()
	d := demo{t, port, files}
	d.needed()
	down := func(ctx context.Context) error {
		_, err := d.tryCompose(ctx, "down", "-v", "--remove-orphans", "--timeout", "30")
		return err
	}
	if err := down(t.Context()); err != nil { // a run that was killed
		t.Fatal(err)
	}
	d.compose("build", "--quiet")
	var volumes []string
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		if t.Failed() {
			logs, err := d.tryCompose(ctx, "logs", "--no-color", "--tail", "60")
			t.Logf("%v\n%s", err, logs)
		}
		began := time.Now()
		if err := down(ctx); err != nil {
			t.Error(err)
		}
		if left, err := d.left(ctx, volumes); left != "" || err != nil {
			t.Errorf("down -v leaves %s (%v)", left, err)
		}
		testutil.Figure(t, "until nothing is left: %.1f s", time.Since(began).Seconds())
	})
	t.Cleanup(func() { // before that
		if !t.Failed() {
			d.pause(context.Background(), "worker-c")
		}
	})

	began := time.Now()
	d.compose("up", "-d")
	d.await("a page", func(state) bool { return true })
	testutil.Figure(t, "from no containers to a serving page: %.1f s", time.Since(began).Seconds())
	if volumes = d.volumes(); len(volumes) == 0 {
		t.Error("the servers have no volumes, so nothing can be said about what is left of them")
	}
	return d
}

func everybody(s state) bool {
	return len(s.Workers) == 3 && !slices.ContainsFunc(s.Workers, func(w worker) bool {
		return w.Condition != "running" || len(s.owned(w.Name)) == 0
	})
}

// refuse pauses workers until a late write was refused, and sees others take over and a clean audit each time.
func (d demo) refuse() {
	d.t.Helper()
	for pauses := 1; ; pauses++ {
		s := d.await("three workers that own something", everybody)
		victim := s.Workers[pauses%3]
		mine := s.owned(victim.Name)
		d.await("payments that it credits", func(now state) bool { return now.Partitions[mine[0]].Next > s.Partitions[mine[0]].Next })
		d.pause(d.t.Context(), victim.Place)
		paused := d.await("the silence of "+victim.Name, func(s state) bool {
			return slices.ContainsFunc(s.Workers, func(w worker) bool { return w.Name == victim.Name && w.Condition == "silent" })
		})
		d.await("others that go on with what "+victim.Name+" had", func(s state) bool {
			return len(s.owned(victim.Name)) == 0 && !slices.ContainsFunc(mine, func(p int) bool { return s.Partitions[p].Next <= paused.Partitions[p].Next })
		})
		d.compose("unpause", victim.Place)
		s = d.await("an audit after its return", func(s state) bool {
			return s.Audit != nil && (paused.Audit == nil || s.Audit.Payments > paused.Audit.Payments)
		})
		if s.Audit.Lost+s.Audit.Duplicated+s.Audit.Wrong > 0 {
			d.t.Fatalf("the audit after a pause of %s: %+v\n%+v", victim.Name, *s.Audit, s.Log)
		}
		if s.Audit.Refused > 0 && slices.ContainsFunc(s.Late, func(l lateWrite) bool { return l.Outcome == "refused" }) {
			testutil.Figure(d.t, "pauses until a late write was refused: %d; the audit: %+v", pauses, *s.Audit)
			return
		}
		if pauses == 10 { // one in some comes between two writes
			d.t.Fatalf("no late write in %d pauses\n%+v", pauses, s.Log)
		}
	}
}

// TestCompose runs the demo in containers. After "up", the page is served. A paused worker loses what it owns, and its late
// write is refused. A stopped worker releases what it owns. The audit finds every payment once, and "down" leaves nothing
// behind. The test also runs once on three nodes and three brokers. TENURE_SIZE=full repeats the single-node run five times.
func TestCompose(t *testing.T) {
	cycles := 1
	if testutil.Full() {
		cycles = 5
	}
	for n := range cycles {
		t.Run(fmt.Sprintf("cycle=%d", n+1), cycle)
	}
	t.Run("too little memory", tooLittleMemory)
	t.Run("moved Cassandra", movedCassandra)
	t.Run("three", three)
}

func tooLittleMemory(t *testing.T) {
	t.Setenv("MEMORY_NEEDED", "99000000")
	d := demo{t, "8080", []string{"compose.yaml"}}
	_, err := d.tryCompose(t.Context(), "up", "-d")
	log := d.compose("logs", "enough-memory")
	d.compose("down", "-v")
	if err == nil || !strings.Contains(err.Error(), `"enough-memory" didn't complete successfully`) || !strings.Contains(log, "MB of free memory, and this needs 99000000 MB") {
		t.Errorf("up says %v\nand the log %s", err, log)
	}
}

func cycle(t *testing.T) {
	d := up(t, "compose.yaml")
	d.refuse()
	s := d.await("three workers that own something", everybody)
	leaver, told := s.Workers[0], len(s.Log)
	began := time.Now()
	d.compose("stop", leaver.Place)
	s = d.await("others that own what "+leaver.Name+" had", func(s state) bool { return len(s.owned(leaver.Name)) == 0 })
	testutil.Figure(t, "from SIGTERM until all that a worker owned has another owner: %.1f s", time.Since(began).Seconds())
	for _, e := range s.Log[min(told, len(s.Log)):] {
		if strings.Contains(e.Text, "over from "+leaver.Name+",") {
			t.Errorf("%s was stopped, and released nothing: %s", leaver.Name, e.Text)
		}
	}
	if code := d.compose("ps", "-a", "--format", "{{.ExitCode}}", leaver.Place); code != "0" {
		t.Errorf("%s has ended with status %s", leaver.Place, code)
	}
	if log := d.compose("logs", "demo"); !strings.Contains(log, "REFUSED") || !strings.Contains(log, "audit of") {
		t.Errorf("the log tells of no refused write, or no audit:\n%s", log)
	}
	d.compose("start", leaver.Place)
	d.await("three workers again", everybody)
}

// movedCassandra restarts the only node at a new address. Another container has the old address, and refuses connections.
func movedCassandra(t *testing.T) {
	d := up(t, "compose.yaml")
	d.await("three workers that own something", everybody)
	before := d.address("cassandra")
	d.compose("stop", "cassandra")
	idle, err := d.run(t.Context(), "run", "-d", "--network", project+"_default", "--entrypoint", "sleep", "cassandra:5.0.9", "3600")
	testutil.Must(t, err)
	t.Cleanup(func() {
		if _, err := d.run(context.Background(), "rm", "-fv", idle); err != nil {
			t.Error(err)
		}
	})
	stopped, err := d.look()
	testutil.Must(t, err)
	began := time.Now()
	d.compose("start", "cassandra")
	if after := d.address("cassandra"); after == before {
		t.Fatalf("Cassandra has kept its address, %s", before)
	}
	d.await("payments in every partition, by three workers", func(s state) bool {
		return everybody(s) && s.advancedSince(stopped)
	})
	testutil.Figure(t, "from the node's start until every worker writes: %.1f s", time.Since(began).Seconds())
	d.refuse()
}

// advancedSince reports whether every partition has had payments since an earlier state.
func (s state) advancedSince(earlier state) bool {
	for i, p := range earlier.Partitions {
		if s.Partitions[i].Next <= p.Next {
			return false
		}
	}
	return len(earlier.Partitions) > 0
}

// address returns the IP address of a service's container.
func (d demo) address(service string) string {
	d.t.Helper()
	container := d.compose("ps", "-q", service)
	address, err := d.run(d.t.Context(), "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container)
	testutil.Must(d.t, err)
	return address
}

// With a node of Cassandra and a broker frozen all goes on as before.
func three(t *testing.T) {
	d := up(t, "compose.yaml", "three.yaml")
	d.await("three workers that own something", everybody)
	d.pause(t.Context(), "cassandra-2", "kafka-2")
	for range 2 { // the first may have been on their way
		then, _ := d.look()
		d.await("payments in every partition, without a node and a broker", func(s state) bool { return s.advancedSince(then) })
	}
	d.refuse()
	d.compose("unpause", "cassandra-2", "kafka-2")
}
