package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// SQL names a single-node database server from Debian's packages. It listens on its usual port, on loopback, and accepts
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
	return forTest(t, kind, nil, kind.start)
}

func (kind SQL) start(ctx context.Context) (*Cluster, error) {
	pattern, port := "/usr/sbin/mariadbd", 3306
	if kind == PostgreSQL {
		pattern, port = "/usr/lib/postgresql/*/bin/postgres", 5432
	}
	programs, _ := filepath.Glob(pattern)
	if len(programs) == 0 {
		return nil, fmt.Errorf("%w: %s is missing: apt-get install %s", ErrNoServer, pattern, kind)
	}
	n, err := takeNetwork(networksFolder(), firstNetwork, lastNetwork, 1, []int{port})
	if err != nil {
		return nil, err
	}
	keep.hold(n.folder, nil)
	s := &jvm{folder: n.folder, address: n.address(0), ports: []int{port}} // a jvm can run any program
	machine, data := &jvms{network: n, servers: []*jvm{s}}, ""
	c := &Cluster{
		chosen: fmt.Sprintf("%s, %s", kind, n), user: "root",
		healthy: func(ctx context.Context, address string) error {
			return accepts(ctx, s, net.JoinHostPort(address, strconv.Itoa(port)))
		},
		release: func() error { return errors.Join(machine.release(), os.RemoveAll(data)) },
	}
	return c.bring(ctx, string(kind), n, func(ctx context.Context) (_ []server, err error) {
		if data, err = os.MkdirTemp("", "tenure-sql-"); err != nil { // the server's user cannot enter the network's folder
			return nil, err
		}
		return []server{s}, kind.prepare(ctx, s, programs[0], data)
	}, func(context.Context) error { return nil }, sayTo(nil))
}

// prepare initialises the data folder and sets the server's command.
func (kind SQL) prepare(ctx context.Context, s *jvm, program, data string) error {
	s.java, s.arguments = "setpriv", []string{"--pdeathsig=KILL"}
	if os.Getuid() == 0 { // neither server runs as root
		const nobody = 65534
		s.arguments = append(s.arguments, fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups")
		if err := os.Chown(data, nobody, nobody); err != nil {
			return err
		}
	}
	initialise := []string{filepath.Join(filepath.Dir(program), "initdb"), "--no-sync", "--auth=trust", "--username=root", data}
	serve := []string{program, "-D", data, "-h", s.address, "-k", data, "-N", "500"}
	if kind == MariaDB { // InnoDB can recover from a kill only after one clean shutdown
		initialise = []string{program, "--no-defaults", "--datadir=" + data, "--bootstrap"}
		serve = []string{program, "--no-defaults", "--datadir=" + data, "--socket=" + data + "/socket", "--bind-address=" + s.address,
			"--skip-grant-tables", "--skip-name-resolve", "--max-connections=500"}
	}
	if out, err := exec.CommandContext(ctx, s.java, slices.Concat(s.arguments, initialise)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", initialise[0], err, out)
	}
	s.arguments = append(s.arguments, serve...)
	return nil
}
