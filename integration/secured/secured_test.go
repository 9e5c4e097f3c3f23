//go:build linux

package secured

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The replicas of one application and the command get the new secrets in time. Two other applications get them too late.
func TestPartitionAndRotation(t *testing.T) {
	cluster.FullOnly(t)
	f := newFixture(t, "old")
	defer f.logWarnings()
	nextYear, yesterday := time.Now().AddDate(1, 0, 0), time.Now().AddDate(0, 0, -1)
	oldSecrets := func() secrets { return secrets(t.TempDir()).write(t, "old", cluster.ExpiringIdentity(nextYear)) }
	rotated, stalePassword, staleCertificate := oldSecrets(), oldSecrets(), oldSecrets()

	replicas := []*process{f.startService("app", "first", rotated), f.startService("app", "second", rotated)}
	holder := f.startRun("holder", rotated)
	f.awaitWarning("running", holder)
	waiter := f.startRun("early-waiter", rotated)
	f.awaitQueued(waiter, rotated)
	f.awaitWrites(replicas...)

	t.Log("one node is cut off")
	reconnect, err := f.Node(0).Isolate(t.Context())
	testutil.Must(t, err)
	defer reconnect()
	f.await("the node has given up on the others", func() bool {
		out, _ := f.command(rotated, "--cassandra="+f.Node(0).Address(), "list").CombinedOutput()
		return regexp.MustCompile("cannot read system_auth.*Cannot achieve").Match(out)
	})
	latePassword := f.startService("late-password", "late-password", stalePassword)
	expiry := time.Now().Add(time.Minute)
	staleCertificate.write(t, "old", cluster.ExpiringIdentity(expiry))
	lateCertificate := f.startService("late-certificate", "late-certificate", staleCertificate)
	lateWaiter := f.startRun("late-waiter", rotated)
	f.awaitQueued(lateWaiter, rotated)
	f.awaitWrites(replicas...)
	f.awaitWrites(latePassword)
	f.awaitWrites(lateCertificate)
	reconnect()
	testutil.Must(t, f.Heal(t.Context()))

	t.Log("the password and the certificates change")
	admin := f.admin()
	testutil.Must(t, admin.Session().Query("ALTER ROLE "+role+" WITH PASSWORD = 'new'").Exec())
	testutil.Must(t, admin.Close(t.Context()))
	current, expired := cluster.ClientIdentity(), cluster.ExpiringIdentity(yesterday)
	expired.CA = current.CA
	rotated.write(t, "new", current)
	stalePassword.write(t, "old", current)
	staleCertificate.write(t, "new", expired)
	f.await("the certificate in use has expired too", func() bool { return time.Now().After(expiry) })
	for _, node := range f.Nodes() {
		testutil.Must(t, node.Reissue(nextYear))
		testutil.Must(t, node.Restart(t.Context()))
		testutil.Must(t, f.Heal(t.Context()))
		f.awaitWarning(node.Address()+":9042: the login failed", latePassword)
		f.awaitWarning(node.Address()+":9042: .*needs a client certificate", lateCertificate)
		f.awaitWrites(replicas...)
	}
	f.awaitWarning("renew.*the login failed", latePassword)
	f.awaitWarning("renew.*needs a client certificate", lateCertificate)
	stalePassword.write(t, "new", current)
	staleCertificate.write(t, "new", current)
	f.awaitWrites(latePassword)
	f.awaitWrites(lateCertificate)

	t.Log("the locks fail over")
	f.forbid("running", waiter, lateWaiter)
	holder.stop()
	f.awaitWarning("running", waiter, lateWaiter)
	replicas[0].stop()
	f.awaitWrites(replicas[1])

	t.Log("the user changes")
	for _, p := range []*process{waiter, lateWaiter, latePassword, lateCertificate} {
		p.stop()
	}
	f.replaceUser(rotated)
	for range 3 { // The nodes cache the former permissions for 2 s.
		f.awaitWrites(replicas[1])
	}
	f.forbid(lostMessage+"|"+failedMessage, replicas...)
	for _, p := range f.running {
		p.stop()
	}
	f.forbid(exitMessage+"|no node can be reached|discard|deadline exceeded$", f.running...)
	f.forbid("(?i)system_auth.*grant|authorization.*grant", f.running...)
	f.checkLedger()

	t.Log("the logins lose a replica")
	admin = f.admin()
	defer admin.Close(t.Context())
	testutil.Must(t, admin.ChangeSchema(t.Context(), "ALTER KEYSPACE system_auth WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}"))
	checked, err := cassandra.Check(t.Context(), admin.Session(), cassandra.Config{Keyspace: keyspace})
	testutil.Must(t, err)
	if !strings.Contains(fmt.Sprint(checked.Findings), "system_auth: it has 2 replicas") {
		t.Errorf("Check finds %v", checked.Findings)
	}
	testutil.Must(t, admin.ChangeSchema(t.Context(), "ALTER KEYSPACE system_auth WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}"))

	t.Log("a node's certificate expires")
	node := f.Node(0)
	testutil.Must(t, node.Reissue(yesterday))
	testutil.Must(t, node.Restart(t.Context()))
	report, _ := f.command(rotated, "--cassandra-user="+nextRole, "doctor").CombinedOutput()
	if want := node.Address() + ".*certificate has expired.*renew"; !regexp.MustCompile(want).Match(report) {
		t.Errorf("doctor does not say %q:\n%s", want, report)
	}
}

const nextRole = "next"

// replaceUser does what a secrets manager does: it creates a role, publishes it, and drops the former one.
func (f *fixture) replaceUser(folder secrets) {
	admin := f.admin()
	defer admin.Close(f.t.Context())
	createRole(f.t, admin, nextRole, "new")
	testutil.Must(f.t, os.WriteFile(folder.path("user"), []byte(nextRole), 0o600))
	testutil.Must(f.t, admin.Session().Query("DROP ROLE "+role).Exec())
}

// forbid fails the test if a process has logged a pattern.
func (f *fixture) forbid(pattern string, processes ...*process) {
	f.t.Helper()
	for _, p := range processes {
		if found := p.warnings(pattern); len(found) > 0 {
			f.t.Errorf("%s has logged %q %d times, first: %s: %s", p.name, pattern, len(found), found[0].Msg, found[0].Error)
		}
	}
}

// checkLedger fails the test unless every accepted write is stored.
func (f *fixture) checkLedger() {
	admin := f.admin()
	defer admin.Close(f.t.Context())
	stored := map[string]bool{}
	rows := admin.Session().Query("SELECT id FROM " + keyspace + ".ledger").Iter()
	for id := ""; rows.Scan(&id); {
		stored[id] = true
	}
	testutil.Must(f.t, rows.Close())
	var accepted, lost int
	for _, p := range f.running {
		for _, line := range p.find(func(l logLine) bool { return l.Msg == acceptedMessage }) {
			accepted++
			if !stored[line.ID] {
				lost++
			}
		}
	}
	testutil.Figure(f.t, "%d of %d accepted writes were lost", lost, accepted)
	if lost > 0 {
		f.t.Fail()
	}
}
