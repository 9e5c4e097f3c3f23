//go:build linux

package sqlfence_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// startPgBouncer returns the address of a PgBouncer in transaction mode, which has poolSize connections to d.
func startPgBouncer(t *testing.T, d *database, poolSize int) string {
	if _, err := exec.LookPath("pgbouncer"); err != nil && os.Getenv("CI") == "" {
		t.Skip("pgbouncer is missing: put it on the PATH")
	}
	host, serverPort, err := net.SplitHostPort(d.Address)
	testutil.Must(t, err)
	free, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	testutil.Must(t, err)
	testutil.Must(t, free.Close())
	config := fmt.Sprintf(`[databases]
* = host=%[1]s port=%[2]s user=root
[pgbouncer]
listen_addr = %[1]s
listen_port = %[3]d
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = %[4]d
ignore_startup_parameters = extra_float_digits
`, host, serverPort, free.Addr().(*net.TCPAddr).Port, poolSize)
	if os.Getuid() == 0 { // It refuses to run as root.
		config += "user = nobody\n"
	}
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	testutil.Must(t, os.WriteFile(file, []byte(config), 0o600))
	process := exec.CommandContext(t.Context(), "pgbouncer", "--quiet", file)
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.Must(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() })
	bouncer := d.with(t, func(l *location) {
		l.Address = free.Addr().String()
		l.Driver = "postgres"
	})
	testutil.Await(t, patience, bouncer.db.Ping)
	return bouncer.Address
}
