//go:build linux

package secured

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(serviceVariable); spec != "" {
		runService(spec)
		return
	}
	os.Exit(cluster.Run(child.WithBuilds(m)))
}

const (
	keyspace = "secured"
	role     = "app"
	ttl      = 30 * time.Second // The nodes share the processors with other suites.
	patience = 3 * time.Minute
)

// A fixture is a cluster of three nodes with Tenure's tables, a ledger, and a role with the documented grants.
type fixture struct {
	*cluster.Cluster
	t       *testing.T
	tenure  string // the path of the command
	running []*process
}

func newFixture(t *testing.T, password string) *fixture {
	f := &fixture{t: t, tenure: child.WorkTree.Tenure(t)}
	const defaultCaches = "roles_validity: 2000ms\npermissions_validity: 2000ms\ncredentials_validity: 2000ms"
	var err error
	f.Cluster, err = cluster.Cassandra{Auth: true, TLS: true, Settings: defaultCaches}.Start(t.Context())
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, f.Close()) })
	if err := f.CanIsolate(); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	admin := f.admin()
	defer admin.Close(t.Context())
	testutil.Must(t, admin.ChangeSchema(t.Context(), cassandra.CreateJournalTable(keyspace), "CREATE TABLE "+keyspace+".ledger (id timeuuid PRIMARY KEY)"))
	createRole(t, admin, role, password)
	return f
}

// createRole creates a role with the documented grants of a lock, a job, a shard set and a journal.
func createRole(t *testing.T, admin *cassandra.Client, name, password string) {
	statements := []string{fmt.Sprintf("CREATE ROLE %s WITH LOGIN = true AND PASSWORD = '%s'", name, password)}
	for _, row := range []string{"Owner", "Scheduled job", "Shard member", "Journal or journal sink"} {
		for _, grant := range documentedGrants(t, row) {
			statements = append(statements, grant+" TO "+name)
		}
	}
	for _, statement := range statements {
		testutil.Must(t, admin.Session().Query(statement).Exec())
	}
}

// documentedGrants returns the statements, without TO, for one row of the table in docs/operations/security.md.
func documentedGrants(t *testing.T, name string) (statements []string) {
	page, err := os.ReadFile("../../docs/operations/security.md")
	testutil.Must(t, err)
	row := regexp.MustCompile(`\n\| ` + name + ` \|(.*)\|(.*)\|\n`).FindStringSubmatch(string(page))
	for i, permission := range []string{"SELECT", "MODIFY"} {
		for _, table := range strings.Fields(strings.ReplaceAll(row[i+1], "`", "")) {
			statements = append(statements, fmt.Sprintf("GRANT %s ON %s.%s", permission, keyspace, table))
		}
	}
	return statements
}

// admin opens a client of the superuser.
func (f *fixture) admin() *cassandra.Client {
	config := gocql.NewCluster(f.Addresses()...)
	config.Timeout = time.Minute
	config.Logger = log.New(io.Discard, "", 0)
	config.SslOpts = &gocql.SslOptions{Config: cluster.ClientIdentity().Config(), EnableHostVerification: true}
	user, password := f.Credentials()
	config.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	db, err := cassandra.Open(f.t.Context(), config, cassandra.Config{Keyspace: keyspace, Owner: "admin", Replication: map[string]int{"datacenter1": 3}})
	testutil.Must(f.t, err)
	return db
}

func (s secrets) write(t *testing.T, password string, id cluster.Identity) secrets {
	for name, content := range map[string]string{"password": password + "\n", "ca": id.CA, "cert": id.Cert, "key": id.Key} {
		testutil.Must(t, os.WriteFile(s.path(name), []byte(content), 0o600))
	}
	return s
}

// A logLine is a line of a service's log. The command's lines are warnings with only Error set.
type logLine struct{ Level, Msg, Error, Kind, ID string }

// A process is a service or a command, with its log.
type process struct {
	name string
	stop func()

	mu    sync.Mutex
	lines []logLine
}

func (p *process) add(line logLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, line)
}

// Write receives the output of a command.
func (p *process) Write(text []byte) (int, error) {
	p.add(logLine{Level: "WARN", Error: string(text)})
	return len(text), nil
}

func (p *process) find(match func(logLine) bool) []logLine {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.lines), func(l logLine) bool { return !match(l) })
}

// warnings returns the warnings and errors that match a pattern.
func (p *process) warnings(pattern string) []logLine {
	matches := regexp.MustCompile(pattern).MatchString
	return p.find(func(l logLine) bool { return l.Level != "INFO" && matches(l.Msg+": "+l.Error) })
}

func (f *fixture) startService(app, owner string, folder secrets) *process {
	p := &process{name: owner}
	spec := serviceSpec{App: app, Owner: owner, Addresses: f.Addresses(), Secrets: folder}
	p.stop = child.Start(f.t, owner, serviceVariable, spec, func(text []byte) {
		var line logLine
		if err := json.Unmarshal(text, &line); err != nil {
			line.Error = string(text)
		}
		p.add(line)
	}).Leave
	f.running = append(f.running, p)
	return p
}

func (f *fixture) command(folder secrets, args ...string) *exec.Cmd {
	flags := []string{
		"--cassandra=" + strings.Join(f.Addresses(), ","), "--keyspace=" + keyspace, "--ttl=" + ttl.String(), "--cassandra-user=" + role,
		"--cassandra-password-file=" + folder.path("password"), "--cassandra-ca=" + folder.path("ca"),
		"--cassandra-cert=" + folder.path("cert"), "--cassandra-key=" + folder.path("key"),
	}
	cmd := exec.Command(f.tenure, append(flags, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// startRun starts a tenure run that prints "running" once it has the lock.
func (f *fixture) startRun(name string, folder secrets) *process {
	p := &process{name: name}
	cmd := f.command(folder, "run", "--owner="+name, "command", "--", "sh", "-c", "echo running; exec sleep 3600")
	cmd.Stdout, cmd.Stderr = p, p
	testutil.Must(f.t, cmd.Start())
	stopping, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		err := cmd.Wait()
		select {
		case <-stopping:
		default:
			p.add(logLine{Level: "ERROR", Msg: exitMessage, Error: fmt.Sprint(err)})
		}
	}()
	p.stop = sync.OnceFunc(func() {
		close(stopping)
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
	})
	f.t.Cleanup(p.stop)
	f.running = append(f.running, p)
	return p
}

// await waits for a condition, and ends the test as soon as a process has exited.
func (f *fixture) await(what string, condition func() bool) {
	f.t.Helper()
	testutil.Until(f.t, patience, what, func() bool {
		for _, p := range f.running {
			if exits := p.warnings(exitMessage); len(exits) > 0 {
				f.t.Fatalf("%s has exited: %v", p.name, exits[0].Error)
			}
		}
		return condition()
	})
}

// awaitWarning waits until one of the processes has logged a pattern.
func (f *fixture) awaitWarning(pattern string, processes ...*process) {
	f.t.Helper()
	f.await("a warning matches "+pattern, func() bool {
		return slices.ContainsFunc(processes, func(p *process) bool { return len(p.warnings(pattern)) > 0 })
	})
}

// awaitQueued waits until a tenure run is in the queue of its lock.
func (f *fixture) awaitQueued(run *process, folder secrets) {
	f.t.Helper()
	f.await(run.name+" is queued", func() bool {
		out, _ := f.command(folder, "holder", "command").Output()
		return strings.Contains(string(out), run.name)
	})
}

// awaitWrites waits until the lock, a shard and the job of an application have written again.
func (f *fixture) awaitWrites(replicas ...*process) {
	f.t.Helper()
	count := func(kind string) (n int) {
		for _, p := range replicas {
			n += len(p.find(func(l logLine) bool { return l.Kind == kind }))
		}
		return n
	}
	before := map[string]int{"lock": count("lock"), "shard": count("shard"), "job": count("job")}
	for kind, n := range before {
		f.await("the "+kind+" of "+replicas[0].name+" writes", func() bool { return count(kind) >= n+2 })
	}
}

// logWarnings shows each process's different warnings.
func (f *fixture) logWarnings() {
	variable := regexp.MustCompile(`[0-9a-f-]{36}|[0-9.]+`)
	for _, p := range f.running {
		seen := map[string]bool{}
		for _, l := range p.warnings("") {
			if key := variable.ReplaceAllString(l.Error, ""); !seen[key] {
				seen[key] = true
				f.t.Logf("%s: %s: %s", p.name, l.Msg, l.Error)
			}
		}
	}
}
