package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// SQL names a database server from Debian's packages. It listens on its usual port, on loopback, and accepts
// user root without a password. It may still be recovering when it first accepts connections.
type SQL string

// The servers, named after their packages.
const (
	PostgreSQL SQL = "postgresql"
	MariaDB    SQL = "mariadb-server-core"
)

// ForTest is that of [Cassandra] for a SQL server; keep data apart by database.
func (kind SQL) ForTest(t testing.TB) *Cluster {
	t.Helper()
	return forTest(t, kind, nil, func(ctx context.Context) (*Cluster, error) { return kind.start(ctx, 1) })
}

// WithReplica starts a primary, node 0, and a replica, node 1, for this test alone. A PostgreSQL replica streams
// asynchronously under the name walreceiver. MariaDB servers write binary logs, and the test connects them.
func (kind SQL) WithReplica(t testing.TB) *Cluster {
	t.Helper()
	unshared := new(kind)
	return forTest(t, unshared, nil, func(ctx context.Context) (*Cluster, error) {
		c, err := kind.start(ctx, 2)
		if err == nil {
			t.Cleanup(func() { _ = c.Close() }) // Run reports the error
		}
		return c, err
	})
}

// mysqldVariable names a mysqld of Oracle's MySQL, 8.0.26 or later, to run in place of MariaDB.
const mysqldVariable = "TENURE_TEST_MYSQLD"

func (kind SQL) start(ctx context.Context, nodes int) (*Cluster, error) {
	pattern, port := cmp.Or(os.Getenv(mysqldVariable), "/usr/sbin/mariadbd"), 3306
	if kind == PostgreSQL {
		pattern, port = "/usr/lib/postgresql/*/bin/postgres", 5432
	}
	programs, _ := filepath.Glob(pattern)
	if len(programs) == 0 {
		return nil, fmt.Errorf("%w: %s is missing: apt-get install %s", ErrNoServer, pattern, kind)
	}
	n, err := takeNetwork(networksFolder(), firstNetwork, lastNetwork, nodes, []int{port})
	if err != nil {
		return nil, err
	}
	keep.hold(n.folder, nil)
	m := &sqlServers{jvms: jvms{network: n, ports: []int{port}}, program: programs[0], replicated: nodes > 1}
	c := &Cluster{
		chosen: fmt.Sprintf("%s, %s", m.program, n), user: "root",
		healthy: func(context.Context, string) error { return nil }, // accepting connections is enough
		release: func() error { return errors.Join(m.release(), os.RemoveAll(m.data)) },
	}
	return c.bring(ctx, string(kind), n, func(ctx context.Context) ([]server, error) {
		return m.prepare(ctx, kind, nodes)
	}, func(context.Context) error { return nil }, sayTo(nil))
}

// sqlServers prepares the servers of one cluster. A jvm can run any program.
type sqlServers struct {
	jvms
	program    string
	replicated bool
	data       string   // apart from the network's folder, which the servers' user cannot enter
	setpriv    []string // the arguments before a command
}

func (m *sqlServers) prepare(ctx context.Context, kind SQL, nodes int) (servers []server, err error) {
	if m.data, err = os.MkdirTemp("", "tenure-sql-"); err != nil {
		return nil, err
	}
	m.setpriv = []string{"--pdeathsig=KILL"}
	if os.Getuid() == 0 { // no server runs as root
		const nobody = 65534
		m.setpriv = append(m.setpriv, fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups")
		if err := os.Chown(m.data, nobody, nobody); err != nil {
			return nil, err
		}
	}
	commands := m.mysql
	if kind == PostgreSQL {
		commands = m.postgresql
	}
	for i := range nodes {
		initialise, serve := commands(i, filepath.Join(m.data, strconv.Itoa(i)))
		for _, command := range initialise {
			if out, err := exec.CommandContext(ctx, "setpriv", slices.Concat(m.setpriv, command)...).CombinedOutput(); err != nil {
				return nil, fmt.Errorf("%s: %w\n%s", command[0], err, out)
			}
		}
		s := &jvm{java: "setpriv", arguments: slices.Concat(m.setpriv, serve), folder: m.nodeFolder(i), address: m.address(i), ports: m.ports}
		if err := os.MkdirAll(s.folder, 0o755); err != nil {
			return nil, err
		}
		m.servers = append(m.servers, s)
		servers = append(servers, s)
	}
	return servers, nil
}

func (m *sqlServers) postgresql(node int, data string) (initialise [][]string, serve []string) {
	serve = []string{m.program, "-D", data, "-h", m.address(node), "-k", data, "-N", "500"}
	if node == 0 {
		return [][]string{{filepath.Join(filepath.Dir(m.program), "initdb"), "--no-sync", "--auth=trust", "--username=root", data}}, serve
	}
	return [][]string{{"cp", "-a", m.data + "/0", data}, {"touch", data + "/standby.signal"}},
		append(serve, "--primary_conninfo=user=root host="+m.address(0), "--wal_retrieve_retry_interval=100ms", "--fsync=off")
}

func (m *sqlServers) mysql(node int, data string) (initialise [][]string, serve []string) {
	temporary := data + "-tmp" // a starting server deletes the temporary tables in this folder, which crashes their owner
	mkdir := []string{"mkdir", data, temporary}
	base := []string{m.program, "--no-defaults", "--datadir=" + data, "--tmpdir=" + temporary}
	serve = slices.Concat(base, []string{"--socket=" + data + "/socket", "--bind-address=" + m.address(node), "--max-connections=500"})
	if m.replicated {
		serve = append(serve, "--log-bin=binlog", "--binlog-format=ROW", fmt.Sprint("--server-id=", node+1))
	}
	if os.Getenv(mysqldVariable) != "" {
		return [][]string{mkdir, append(base, "--initialize-insecure")}, append(serve, "--mysqlx=0", "--plugin-load=semisync_source.so;semisync_replica.so")
	}
	// InnoDB can recover from a kill only after one clean shutdown.
	return [][]string{mkdir, append(base, "--bootstrap")}, append(serve, "--skip-grant-tables", "--skip-name-resolve")
}
