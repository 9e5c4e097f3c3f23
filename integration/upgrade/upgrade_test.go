//go:build linux

// Package upgrade_test runs processes of the previous release beside current ones, and current ones on the data of every release.
package upgrade_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestUpgrade upgrades a running service and rolls it back. Both versions share tables, topics and groups.
func TestUpgrade(t *testing.T) {
	commit := child.PreviousRelease(t)
	released, current := build(t, commit, "service")
	d := newDeployment(t, commit)
	d.setup(released)
	t.Parallel()

	old := d.start(released)
	d.awaitOwns(old, "elected")
	next := d.start(current) // on the released schema
	d.awaitRoutes(old, next)
	d.setup(current)
	d.stop(old, syscall.SIGKILL)
	d.awaitOwns(next, "elected")
	d.checkSkip(d.repairs.released)
	old = d.start(released) // on the current schema
	d.stop(next, syscall.SIGTERM)
	d.awaitOwns(old, "elected")
	d.checkSkip(d.repairs.current)
	d.awaitTotals()
	old.End(syscall.SIGTERM)
	testutil.Must(d, d.compareTotals())
	d.checkNoDisagreement(next)
	d.checkMissingPosition(current)
	d.checkAccept(current, d.repairs.current, released)
	d.checkAccept(released, d.repairs.released, current)
	d.checkReplay(released, current, released)
	d.checkNumbersRise()
}

// TestRollingDeploy is the part of TestUpgrade that needs no lease to expire: a deploy and its rollback.
func TestRollingDeploy(t *testing.T) {
	t.Setenv(setting.LongLeaseVariable, "1")
	commit := child.PreviousRelease(t)
	released, current := build(t, commit, "service")
	d := newDeployment(t, commit)
	d.setup(released)

	running := d.start(released)
	for _, version := range []string{current, released} {
		d.awaitOwns(running, "elected")
		next := d.start(version)
		d.awaitRoutes(running, next)
		d.setup(version)
		d.stop(running, syscall.SIGTERM)
		if exit := running.AwaitExit(); !exit.Success() {
			t.Errorf("%s has ended with %v", running.binary, exit)
		}
		running = next
	}
	d.awaitOwns(running, "elected")
	d.awaitTotals()
	running.End(syscall.SIGTERM)
	testutil.Await(d, patience, d.compareTotals) // Nobody writes, so only a failed read can change.
	d.checkNumbersRise()
}

// checkNumbersRise checks the tokens and counter values of all processes, which must have stopped.
func (d *deployment) checkNumbersRise() {
	slices.SortFunc(d.events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	last := map[string]int64{}
	for _, e := range d.events {
		if e.number <= last[e.name] && !strings.Contains(e.name, "-route/") {
			d.Errorf("%s: %d after %d", e.name, e.number, last[e.name])
		}
		last[e.name] = e.number
	}
	testutil.Figure(d, "%d records, %d tokens and counter values checked", d.sent, len(d.events))
}

// event is one line of a service's output.
type event struct {
	from       *process
	name       string
	number, at int64
}

type process struct {
	*child.Process
	binary string
	log    child.Log
}

func (p *process) logLines() []string { return strings.Split(p.log.String(), "\n") }

type deployment struct {
	*testing.T
	name     string
	args     []string
	db       *gocql.Session
	sql      *sql.DB   // nil before sqlRelease
	repairs  *commands // nil before queueRelease
	producer *kgo.Client
	sent     int64
	want     map[string]int64

	mu     sync.Mutex
	events []event
}

func newDeployment(t *testing.T, commit string) *deployment {
	nodes, brokers := cluster.Cassandra{}.ForTest(t).Addresses(), kafkaBrokers(t)
	d := &deployment{T: t, name: uniqueKeyspace(commit), want: map[string]int64{}}
	var postgres string
	if includes(t, commit, sqlRelease) {
		postgres = d.createDatabase()
	}
	if includes(t, commit, queueRelease) {
		d.repairs = buildCommands(t, commit, "--kafka", strings.Join(brokers, ","), singleReplicaFlag(brokers))
	}
	d.args = []string{d.name, strings.Join(nodes, ","), strings.Join(brokers, ","), postgres}
	var err error
	d.db, err = gocql.NewCluster(nodes...).CreateSession()
	testutil.Must(d, err)
	t.Cleanup(d.db.Close)
	d.producer, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(d.name+"-in"))
	testutil.Must(d, err)
	t.Cleanup(d.producer.Close)
	created, err := kadm.NewClient(d.producer).CreateTopics(t.Context(), 4, -1, nil, d.name+"-in", d.name+"-out")
	testutil.Must(d, cmp.Or(err, created.Error()))
	return d
}

func kafkaBrokers(t *testing.T) []string {
	return cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()
}

func (d *deployment) createDatabase() (url string) {
	server := "postgres://root@" + cluster.PostgreSQL.ForTest(d.T).Addresses()[0] + "/"
	admin, err := sql.Open("pgx", server+"postgres")
	testutil.Must(d, err)
	defer admin.Close()
	testutil.Await(d, patience, admin.Ping)
	_, err = admin.Exec("CREATE DATABASE " + d.name)
	testutil.Must(d, err)
	d.sql, err = sql.Open("pgx", server+d.name)
	testutil.Must(d, err)
	d.Cleanup(func() { d.sql.Close() })
	return server + d.name
}

// program returns a command that ends with the test process, and whose errors go to the test's output.
func (d *deployment) program(binary string, args ...string) *exec.Cmd {
	cmd := exec.Command(binary, args...)
	cmd.Stderr = d.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (d *deployment) command(binary, verb string) *exec.Cmd {
	return d.program(binary, append([]string{verb}, d.args...)...)
}

// setup retries, because the released version fails if it asks a broker that has not learned of a new topic yet.
func (d *deployment) setup(binary string) {
	schemaChanges.Lock()
	defer schemaChanges.Unlock()
	testutil.Await(d, patience, func() error { return d.command(binary, "setup").Run() })
}

// start starts a service, and sends records until it owns a partition in each group and has written each kind of counter.
func (d *deployment) start(binary string) *process {
	p := d.launch(binary)
	d.awaitOwns(p, "counter", "copy/", "keyed/")
	if d.sql != nil {
		d.awaitOwns(p, "journal/", "sql/", "cassandra-counter/", "kafka-counter/")
	}
	d.awaitTotals()
	return p
}

// awaitRoutes waits until each process routes a shard of both sets to the other.
func (d *deployment) awaitRoutes(a, b *process) {
	for _, set := range []string{"cassandra", "kafka"} {
		d.awaitOwns(a, fmt.Sprintf("%s-route/%d/", set, b.Pid()))
		d.awaitOwns(b, fmt.Sprintf("%s-route/%d/", set, a.Pid()))
	}
}

func (d *deployment) launch(binary string) *process { return d.follow(d.command(binary, "run")) }

// follow starts a command and records the events that it prints.
func (d *deployment) follow(cmd *exec.Cmd) *process {
	p := &process{binary: cmd.Path}
	cmd.Stderr = io.MultiWriter(cmd.Stderr, &p.log)
	p.Process = child.Run(d, cmd.Path, cmd, func(line []byte) {
		e := event{from: p}
		if _, err := fmt.Sscan(string(line), &e.name, &e.number, &e.at); err != nil {
			d.Errorf("output %q: %v", line, err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.events = append(d.events, e)
	})
	return p
}

func (d *deployment) awaitOwns(p *process, prefixes ...string) {
	for _, prefix := range prefixes {
		testutil.Await(d, patience, func() error {
			d.send()
			d.mu.Lock()
			defer d.mu.Unlock()
			if !slices.ContainsFunc(d.events, func(e event) bool { return e.from == p && strings.HasPrefix(e.name, prefix) }) {
				return fmt.Errorf("%s does not own %s", p.binary, prefix)
			}
			return nil
		})
	}
}

func (d *deployment) stop(p *process, s syscall.Signal) {
	d.send()
	p.End(s)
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
	testutil.Must(d, d.producer.ProduceSync(d.Context(), records...).FirstErr())
}

// rows is what the results of gocql and database/sql have in common.
type rows interface {
	Next() bool
	Scan(...any) error
	Err() error
}

// compareTotals compares the table of each sink with what was sent.
func (d *deployment) compareTotals() error {
	tables := map[string]rows{"keyed": d.db.Query(d.named("SELECT name, total FROM NAME.totals")).Iter().Scanner()}
	if d.sql != nil {
		tables["journal"] = d.db.Query(d.named("SELECT name, total FROM NAME.journal_totals")).Iter().Scanner()
		result, err := d.sql.Query("SELECT name, total FROM totals")
		testutil.Must(d, err)
		defer result.Close()
		tables["sql"] = result
	}
	for sink, table := range tables {
		got := map[string]int64{}
		for table.Next() {
			var name string
			var total int64
			testutil.Must(d, table.Scan(&name, &total))
			got[name] = total
		}
		delete(got, "counter")
		delete(got, "crash")
		if err := table.Err(); err != nil || !maps.Equal(got, d.want) {
			return fmt.Errorf("the %s sink has totals %v, want %v: %v", sink, got, d.want, err)
		}
	}
	return nil
}

func (d *deployment) awaitTotals() {
	d.send()
	testutil.Await(d, patience, d.compareTotals)
}

// patience limits a wait for a condition.
const patience = 2 * time.Minute
