//go:build linux

package upgrade_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// command is one version of the tenure command, with its global flags.
type command []string

func (c command) with(args ...string) command { return slices.Concat(c, args) }

// commands is both versions of the command. released is nil where it must not read the current version's data.
type commands struct{ released, current command }

func buildCommands(t *testing.T, commit string, flags ...string) *commands {
	released := release(t, commit).Tenure(t)
	current := child.WorkTree.Tenure(t)
	flags = append(flags, "--timeout=2m")
	return &commands{released: command{released}.with(flags...), current: command{current}.with(flags...)}
}

func (d *deployment) tenure(c command) *exec.Cmd { return d.program(c[0], c[1:]...) }

// row is one object of the command's JSON output.
type row map[string]any

// has reports whether r has all fields of want, with values that print alike.
func (r row) has(want row) bool {
	for name, value := range want {
		if fmt.Sprint(r[name]) != fmt.Sprint(value) {
			return false
		}
	}
	return true
}

func (d *deployment) rows(c command) (rows []row, _ error) {
	out, err := d.tenure(c.with("--json")).Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %w", c, err)
	}
	decoder := json.NewDecoder(bytes.NewReader(out))
	decoder.UseNumber()
	for decoder.More() {
		var r row
		if err := decoder.Decode(&r); err != nil {
			return nil, err
		}
		delete(r, "overdue_seconds") // It depends on the time of the call.
		rows = append(rows, r)
	}
	return rows, nil
}

// awaitShown waits until both versions show a row that matches, with the same value in each field of the released version.
func (d *deployment) awaitShown(both *commands, matches func(row) bool, args ...string) (shown row) {
	d.Helper()
	find := func(c command) (row, error) {
		rows, err := d.rows(c.with(args...))
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(rows, matches)
		if i < 0 {
			return nil, fmt.Errorf("%s %v lacks the expected row: %v", c[0], args, rows)
		}
		return rows[i], nil
	}
	testutil.Await(d, patience, func() (err error) {
		if shown, err = find(both.current); err != nil || both.released == nil {
			return err
		}
		released, err := find(both.released)
		if err != nil {
			return err
		}
		if !shown.has(released) {
			return fmt.Errorf("%v shows %v in the release, and now %v", args, released, shown)
		}
		return nil
	})
	return shown
}

func having(want row) func(row) bool { return func(r row) bool { return r.has(want) } }

// backend is a keyspace or a Kafka group that a release has set up.
type backend struct {
	*commands
	commit string // of the release
	kind   string // cassandra or kafka
	hosts  string
	name   string
}

// schemaChanges keeps parallel tests from creating tables at once.
var schemaChanges sync.Mutex

func newCassandra(t *testing.T, commit string) backend {
	schemaChanges.Lock()
	defer schemaChanges.Unlock()
	b := backend{commit: commit, kind: "cassandra", name: cluster.RunName("upgrade_" + commit)}
	nodes := cluster.Cassandra{}.ForTest(t).Addresses()
	b.hosts = strings.Join(nodes, ",")
	b.commands = buildCommands(t, commit, "--cassandra", b.hosts, "--keyspace", b.name, singleReplicaFlag(nodes))
	b.applySchema(t, "--replication", fmt.Sprint("datacenter1=", min(3, len(nodes))))
	return b
}

func newKafka(t *testing.T, commit string) backend {
	b := backend{commit: commit, kind: "kafka", name: uniqueName()}
	brokers := kafkaBrokers(t)
	b.hosts = strings.Join(brokers, ",")
	b.commands = buildCommands(t, commit, "--kafka", b.hosts, "--group", b.name, singleReplicaFlag(brokers))
	b.applySchema(t)
	return b
}

// singleReplicaFlag lets the commands use an existing server with one node.
func singleReplicaFlag(hosts []string) string {
	return fmt.Sprint("--allow-single-replica=", len(hosts) == 1)
}

func (b backend) applySchema(t *testing.T, flags ...string) {
	d := &deployment{T: t}
	testutil.Await(d, patience, func() error { return d.tenure(b.released.with("schema", "apply").with(flags...)).Run() })
}

// onBothBackends runs a test with the previous release on each backend, in parallel with other such tests.
func onBothBackends(t *testing.T, test func(t *testing.T, b backend)) {
	t.Parallel()
	onBackendsOf(t, child.PreviousRelease(t), test)
}

// onBackendsOf runs a test on a keyspace and on a group that a release has set up.
func onBackendsOf(t *testing.T, commit string, test func(t *testing.T, b backend)) {
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		test(t, newCassandra(t, commit))
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		test(t, newKafka(t, commit))
	})
}

func uniqueKeyspace(commit string) string {
	return "upgrade_" + commit + "_" + strings.ToLower(rand.Text()[:8])
}

func uniqueName() string { return "upgrade-" + rand.Text()[:8] }
