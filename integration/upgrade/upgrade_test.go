//go:build linux

// Package upgrade_test runs a binary built from the released library beside one built from the current library.
package upgrade_test

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

// TestUpgrade upgrades a running service and rolls it back. Both versions share tables, topics and groups.
func TestUpgrade(t *testing.T) {
	released, current := build(t)
	d := newDeployment(t)
	d.setup(released)

	old := d.start(released)
	d.awaitOwns(old, "elected")
	next := d.start(current) // on the released schema
	d.setup(current)
	d.stop(old, syscall.SIGKILL)
	d.awaitOwns(next, "elected")
	old = d.start(released) // on the current schema
	d.stop(next, syscall.SIGTERM)
	d.awaitOwns(old, "elected")
	d.awaitTotals()
	old.signal(syscall.SIGTERM)
	if got := d.totals(); !maps.Equal(got, d.want) {
		t.Errorf("totals %v, want %v", got, d.want)
	}

	slices.SortFunc(d.events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	last := map[string]int64{}
	for _, e := range d.events {
		if e.number <= last[e.name] {
			t.Errorf("%s: %d after %d", e.name, e.number, last[e.name])
		}
		last[e.name] = e.number
	}
	t.Logf("FIGURE %s: %d records, %d tokens and counter values checked", t.Name(), d.sent, len(d.events))
}

func build(t *testing.T) (released, current string) {
	dir := t.TempDir()
	released, current = filepath.Join(dir, "released"), filepath.Join(dir, "current")
	script := `set -euo pipefail
		go build -o "$1/current" ./service
		git -C ../.. archive "$(cat ../../.ci/released)" | tar -x -C "$1"
		cp -r service "$1" && cd "$1" && go build -o released ./service`
	if out, err := exec.CommandContext(t.Context(), "bash", "-c", script, "build", dir).CombinedOutput(); err != nil {
		t.Fatalf("building both versions (this needs a clone with its history): %v\n%s", err, out)
	}
	return released, current
}

// event is one line of a service's output.
type event struct {
	from       *process
	name       string
	number, at int64
}

type process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

func (p *process) signal(s syscall.Signal) {
	_ = p.cmd.Process.Signal(s)
	<-p.done
}

type deployment struct {
	*testing.T
	name     string
	args     []string
	db       *gocql.Session
	producer *kgo.Client
	sent     int64
	want     map[string]int64

	mu     sync.Mutex
	events []event
}

func newDeployment(t *testing.T) *deployment {
	nodes, brokers := cluster.Cassandra{}.ForTest(t).Addresses(), cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()
	d := &deployment{T: t, name: fmt.Sprint("upgrade", time.Now().Unix()), want: map[string]int64{}}
	d.args = []string{d.name, strings.Join(nodes, ","), strings.Join(brokers, ",")}
	var err error
	d.db, err = gocql.NewCluster(nodes...).CreateSession()
	d.must(err)
	t.Cleanup(d.db.Close)
	d.producer, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(d.name+"-in"))
	d.must(err)
	t.Cleanup(d.producer.Close)
	created, err := kadm.NewClient(d.producer).CreateTopics(t.Context(), 4, 3, nil, d.name+"-in", d.name+"-out")
	d.must(cmp.Or(err, created.Error()))
	return d
}

func (d *deployment) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// await retries f until it returns nil.
func (d *deployment) await(f func() error) {
	d.Helper()
	err := f()
	for end := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(end); err = f() {
		time.Sleep(100 * time.Millisecond)
	}
	d.must(err)
}

func (d *deployment) command(binary, verb string) *exec.Cmd {
	cmd := exec.Command(binary, append([]string{verb}, d.args...)...)
	cmd.Stderr, cmd.SysProcAttr = d.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// setup retries, because the released version fails if it asks a broker that has not learned of a new topic yet.
func (d *deployment) setup(binary string) {
	d.await(func() error { return d.command(binary, "setup").Run() })
}

// start starts a service, and sends records until it owns a partition in both groups and has written the counter.
func (d *deployment) start(binary string) *process {
	p := &process{cmd: d.command(binary, "run"), done: make(chan struct{})}
	out, err := p.cmd.StdoutPipe()
	d.must(err)
	d.must(p.cmd.Start())
	d.Cleanup(func() { p.signal(syscall.SIGKILL) })
	go func() {
		defer close(p.done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			e := event{from: p}
			if _, err := fmt.Sscan(lines.Text(), &e.name, &e.number, &e.at); err != nil {
				d.Errorf("output %q: %v", lines.Text(), err)
			}
			d.mu.Lock()
			d.events = append(d.events, e)
			d.mu.Unlock()
		}
		_ = p.cmd.Wait()
	}()
	d.awaitOwns(p, "counter", d.name+"-in", d.name+"-out")
	d.awaitTotals()
	return p
}

func (d *deployment) awaitOwns(p *process, prefixes ...string) {
	for _, prefix := range prefixes {
		d.await(func() error {
			d.send()
			d.mu.Lock()
			defer d.mu.Unlock()
			if !slices.ContainsFunc(d.events, func(e event) bool { return e.from == p && strings.HasPrefix(e.name, prefix) }) {
				return fmt.Errorf("%s does not own %s", p.cmd.Path, prefix)
			}
			return nil
		})
	}
}

func (d *deployment) stop(p *process, s syscall.Signal) {
	d.send()
	p.signal(s)
	d.awaitTotals()
}

// send produces one record per key. Values are distinct, so a lost record and a repeated one do not cancel out.
func (d *deployment) send() {
	var records []*kgo.Record
	for i := range 12 {
		d.sent++
		key := fmt.Sprint("key-", i)
		d.want[key] += d.sent
		records = append(records, kgo.KeyStringRecord(key, fmt.Sprint(d.sent)))
	}
	d.must(d.producer.ProduceSync(d.Context(), records...).FirstErr())
}

func (d *deployment) totals() map[string]int64 {
	got := map[string]int64{}
	rows := d.db.Query("SELECT name, total FROM " + d.name + ".totals").Iter()
	for name, total := "", int64(0); rows.Scan(&name, &total); {
		got[name] = total
	}
	d.must(rows.Close())
	delete(got, "counter")
	return got
}

func (d *deployment) awaitTotals() {
	d.send()
	d.await(func() error {
		if got := d.totals(); !maps.Equal(got, d.want) {
			return fmt.Errorf("totals %v, want %v", got, d.want)
		}
		return nil
	})
}
