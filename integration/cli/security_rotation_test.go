//go:build linux

package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// secretFiles holds the paths of a command's password and client identity.
type secretFiles struct{ password, cert, key string }

func newSecretFiles(t *testing.T, password string, id cluster.Identity) secretFiles {
	return secretFiles{file(t, password), file(t, id.Cert), file(t, id.Key)}
}

func (s secretFiles) replace(t *testing.T, password string, id cluster.Identity) {
	for path, text := range map[string]string{s.password: password, s.cert: id.Cert, s.key: id.Key} {
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

func (s secretFiles) command(f *fixture, backend, user string) command {
	flag := "--" + backend
	return f.commands[backend].with(flag+"-user", user, flag+"-password-file", s.password, flag+"-cert", s.cert, flag+"-key", s.key)
}

// setPassword creates the user if it is missing, and lets it do everything in f's keyspace or groups.
func (f fixture) setPassword(t *testing.T, backend, user, password string) {
	if backend == "cassandra" {
		f.exec(t, "CREATE ROLE IF NOT EXISTS %s WITH LOGIN = true AND SUPERUSER = true", user)
		change := f.db.Query(fmt.Sprintf("ALTER ROLE %s WITH PASSWORD = '%s'", user, password))
		testutil.Await(t, patience, change.Exec) // Cassandra allows one change in 5 s.
		return
	}
	change := []kadm.UpsertSCRAM{{User: user, Password: password, Mechanism: kadm.ScramSha256, Iterations: 4096}}
	changed, err := f.admin.AlterUserSCRAMs(t.Context(), nil, change)
	testutil.Must(t, cmp.Or(err, changed.Error()))
	f.grantee = user
	f.permit(t, backend, permission{"All", "group app*"}, true)
	f.permit(t, backend, permission{"All", "topic app*"}, true)
}

func (c command) hold(t *testing.T, owner, resource string) *process {
	return c.start(t, "run", "--owner", owner, resource, "--", "sh", "-c", `trap "exit 0" TERM; echo started; sleep 600 & wait`)
}

// The TTL outlasts the restart of the only server.
func TestCommandOutlivesARotation(t *testing.T) {
	f := securedFixture(t)
	for backend, servers := range map[string]*cluster.Cluster{"cassandra": securedCassandra.ForTest(t), "kafka": securedKafka.ForTest(t)} {
		t.Run(backend, func(t *testing.T) {
			const user = "rotated"
			f.setPassword(t, backend, user, "old-secret")
			expiry := time.Now().Add(25 * time.Second)
			files := newSecretFiles(t, "old-secret", cluster.ExpiringIdentity(expiry))
			tenure := files.command(f, backend, user).with("--ttl=3m")
			holder := tenure.hold(t, "first", "job")
			holder.await("started")
			watch := tenure.start(t, "--group=", "watch", "job")
			watch.await("first")

			files.replace(t, "new-secret", cluster.ClientIdentity())
			f.setPassword(t, backend, user, "new-secret")
			testutil.Until(t, patience, "the old certificate has expired", func() bool { return time.Now().After(expiry) })
			testutil.Must(t, servers.Node(0).Restart(t.Context()))
			testutil.Must(t, servers.Heal(t.Context()))

			successor := tenure.hold(t, "second", "job")
			tenure.start(t, "run", "--no-wait", "job", "--", "true").want(75, "is held by first")
			testutil.Must(t, holder.Process.Signal(syscall.SIGTERM))
			holder.want(0, "")
			successor.await("started") // The holder has released the lock, because patience is less than the TTL.
			watch.await("second")
		})
	}
}

func TestKafkaCommandNamesTheRefusal(t *testing.T) {
	f := securedFixture(t)
	servers := securedKafka.ForTest(t)
	f.setPassword(t, "kafka", "stale", "old-secret")
	f.setPassword(t, "kafka", "expired", "old-secret")
	f.setPassword(t, "kafka", "early", "old-secret")
	expiry := time.Now().Add(25 * time.Second)
	early := newSecretFiles(t, "old-secret", cluster.ClientIdentity())
	cases := []struct {
		tenure           command
		warning, finding string
		processes        []*process
	}{
		{tenure: newSecretFiles(t, "old-secret", cluster.ClientIdentity()).command(f, "kafka", "stale"),
			warning: "check user and password", finding: "its password"},
		{tenure: newSecretFiles(t, "old-secret", cluster.ExpiringIdentity(expiry)).command(f, "kafka", "expired"),
			warning: "check the client certificate", finding: "client certificate, which expired at"},
		{tenure: early.command(f, "kafka", "early"),
			warning: "still using the previous password: --kafka-password-file has a new password, but the server refuses it", finding: "its password"},
	}
	queue := "--group=" + f.name + "-locks"
	f.commands["kafka"].with("--ttl=3m").hold(t, "root", "job").await("started")
	f.commands["kafka"].with("--ttl=3m", queue).start(t, "run", "--queue", "job", "--", "sh", "-c", "echo started; sleep 600").await("started")
	for i, c := range cases {
		watch := c.tenure.start(t, queue, "watch", "job")
		cases[i].processes = []*process{watch, c.tenure.hold(t, "waiter", "job"), c.tenure.start(t, queue, "run", "--queue", "job", "--", "true")}
		watch.await("TOKEN")
	}
	testutil.Until(t, patience, "the certificate has expired", func() bool { return time.Now().After(expiry) })
	f.setPassword(t, "kafka", "stale", "new-secret")
	early.replace(t, "new-sec", cluster.ClientIdentity())
	testutil.Must(t, servers.Node(0).Restart(t.Context()))
	testutil.Must(t, servers.Heal(t.Context()))

	for _, c := range cases {
		for _, p := range c.processes {
			p.await(c.warning)
			if hasExited(p) || strings.Contains(p.output(), "-sec") {
				t.Errorf("the process has exited, or shows a password: %s", p.output())
			}
		}
		c.tenure.start(t, "doctor").want(1, c.finding)
	}
	f.commands["kafka"].start(t, "doctor", "--kafka-ca", file(t, cluster.ForeignIdentity().CA)).want(1, "the server certificate of")
}
