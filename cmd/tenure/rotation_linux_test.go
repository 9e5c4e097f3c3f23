package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// tlsListener requires mutual TLS with one identity.
type tlsListener struct {
	net.Listener
	mu     sync.Mutex
	config *tls.Config
	conns  []net.Conn
}

func listenWithTLS(t *testing.T, id endpointtest.Identity) *tlsListener {
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	t.Cleanup(func() { plain.Close() })
	l := &tlsListener{Listener: plain}
	l.restart(t, id)
	return l
}

func (l *tlsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, conn)
	return tls.Server(conn, l.config), nil
}

// restart ends all connections.
func (l *tlsListener) restart(t *testing.T, id endpointtest.Identity) {
	pair, err := tls.X509KeyPair([]byte(id.Cert), []byte(id.Key))
	testutil.Must(t, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.config = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: endpointtest.PoolOf(id.Cert)}
	for _, conn := range l.conns {
		conn.Close()
	}
}

func (l *tlsListener) forwardTo(address string) {
	forward := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}
	for client, err := l.Accept(); err == nil; client, err = l.Accept() {
		server, err := net.Dial("tcp", address)
		if err != nil {
			client.Close()
			continue
		}
		go forward(client, server)
		go forward(server, client)
	}
}

// A securedServer starts a fake with the user app behind l. It returns a function that sets the user's password.
type securedServer func(t *testing.T, l *tlsListener) (setPassword func(string))

func securedCassandra(t *testing.T, l *tlsListener) func(string) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": "root", "app": "none"}})
	go l.forwardTo(fake.Addresses()[0])
	root := rootSession(t, fake)
	return func(password string) {
		testutil.Must(t, root.Query("ALTER ROLE app WITH PASSWORD = '"+password+"'").Exec())
	}
}

func rootSession(t *testing.T, fake *cqlfake.Cluster) *gocql.Session {
	cluster := fake.ClusterConfig()
	cluster.Authenticator = gocql.PasswordAuthenticator{Username: "root", Password: "root"}
	session, err := cluster.CreateSession()
	testutil.Must(t, err)
	t.Cleanup(session.Close)
	return session
}

func securedKafka(t *testing.T, l *tlsListener) func(string) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "root", "root"),
		kfake.ListenFn(func(string, string) (net.Listener, error) { return l, nil }))
	testutil.Must(t, err)
	t.Cleanup(fake.Close)
	return func(password string) {
		client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.SASL(plain.Auth{User: "root", Pass: "root"}.AsMechanism()),
			kgo.DialTLSConfig(&tls.Config{Certificates: l.config.Certificates, RootCAs: l.config.ClientCAs}))
		testutil.Must(t, err)
		defer client.Close()
		change := []kadm.UpsertSCRAM{{User: "app", Password: password, Mechanism: kadm.ScramSha256, Iterations: 4096}}
		_, err = kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, change)
		testutil.Must(t, err)
	}
}

var securedServers = map[string]securedServer{"cassandra": securedCassandra, "kafka": securedKafka}

// secretVolume is a folder that changes as Kubernetes changes a mounted Secret: each file is a link through the link ..data.
type secretVolume string

func (v secretVolume) path(name string) string { return filepath.Join(string(v), name) }

func (v secretVolume) publish(t *testing.T, id endpointtest.Identity, password string) {
	previous, _ := os.Readlink(v.path("..data"))
	folder := t.TempDir()
	for name, text := range map[string]string{"ca": id.Cert, "cert": id.Cert, "key": id.Key, "password-file": password} {
		endpointtest.Rewrite(t, filepath.Join(folder, name), text)
		_ = os.Symlink("..data/"+name, v.path(name)) // It exists after the first call.
	}
	testutil.Must(t, os.Symlink(folder, v.path("..data_tmp")))
	testutil.Must(t, os.Rename(v.path("..data_tmp"), v.path("..data")))
	testutil.Must(t, os.RemoveAll(previous))
}

func securedCLI(t *testing.T, backend string, l *tlsListener, path func(flag string) string) cli {
	c := cli{T: t, flags: []string{"--" + backend, l.Addr().String(), "--" + backend + "-user=app", "--keyspace=app", "--group=app", "--allow-single-replica"}}
	for _, flag := range []string{"ca", "cert", "key", "password-file"} {
		c.flags = append(c.flags, "--"+backend+"-"+flag, path(flag))
	}
	return c
}

// invocation is a command that runs in the background of this process.
type invocation struct {
	transcript
	t      *testing.T
	status func() int
	stop   context.CancelFunc
	input  *os.File
}

func (c cli) start(args ...string) *invocation {
	ctx, stop := context.WithTimeout(c.Context(), patience)
	stdin, input, err := os.Pipe()
	testutil.Must(c.T, err)
	status := make(chan int, 1)
	i := &invocation{t: c.T, stop: stop, input: input, status: sync.OnceValue(func() int { return <-status })}
	go func() { status <- c.execute(ctx, args, stdin, i, i) }()
	c.Cleanup(func() {
		input.Close()
		i.status()
		stdin.Close()
		if c.Failed() {
			c.Logf("%q:\n%s", args, i)
		}
	})
	return i
}

// hold runs a command under the lock job until release is called.
func (c cli) hold(flags ...string) *invocation {
	return c.start(slices.Concat([]string{"run"}, flags, []string{"job", "--", "sh", "-c", "echo started; cat"})...)
}

func (i *invocation) await(text string) {
	i.t.Helper()
	testutil.Until(i.t, patience, "the output has "+text, func() bool { return strings.Contains(i.String(), text) })
}

func (i *invocation) release() {
	i.t.Helper()
	i.input.Close()
	if status := i.status(); status != 0 {
		i.t.Fatalf("the run ended with status %d", status)
	}
}

func TestRunAndWatchOutliveARotation(t *testing.T) {
	t.Parallel()
	for backend, start := range securedServers {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			old, next := endpointtest.NewIdentity(t, "old"), endpointtest.NewIdentity(t, "next")
			l := listenWithTLS(t, old)
			setPassword := start(t, l)
			setPassword("old")
			volume := secretVolume(t.TempDir())
			volume.publish(t, old, "old")
			c := securedCLI(t, backend, l, volume.path)
			c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
			holder := c.hold("--queue", "--owner=first")
			holder.await("started")
			watch := c.start("watch", "job")
			watch.await("first")

			volume.publish(t, next, "next")
			setPassword("next")
			l.restart(t, next)

			successor := c.hold("--queue", "--owner=second")
			c.awaitWaiter("second")
			holder.release()
			successor.await("started")
			watch.await("second")
			successor.release()
			if out := holder.String(); strings.Contains(out, "certificate") || strings.Contains(out, "closing") {
				t.Errorf("the holder printed %q", out)
			}
		})
	}
}

func (c cli) awaitWaiter(owner string) {
	testutil.Until(c.T, patience, owner+" waits", func() bool { return strings.Contains(c.want(0, "", "holder", "job"), owner) })
}

func TestRefusedPasswordFileKeepsThePreviousPassword(t *testing.T) {
	t.Parallel()
	id := endpointtest.NewIdentity(t, "only")
	l := listenWithTLS(t, id)
	securedCassandra(t, l)("s3cret-old")
	volume := secretVolume(t.TempDir())
	volume.publish(t, id, "s3cret-old")
	c := securedCLI(t, "cassandra", l, volume.path)
	c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	watch := c.start("watch", "job")
	watch.await("TOKEN")

	volume.publish(t, id, "s3cret-ne")
	l.restart(t, id)
	c.hold("--owner=holder", "--cassandra-password-file", endpointtest.File(t, "s3cret-old"))
	watch.await("holder")
	const notice = "still using the previous password: --cassandra-password-file has a new password, but the server refuses it"
	if out := watch.String(); strings.Count(out, notice) != 1 || strings.Contains(out, "s3cret") {
		t.Errorf("want the notice once, and no password")
	}
}

func TestPipesAreReadOnce(t *testing.T) {
	t.Parallel()
	id := endpointtest.NewIdentity(t, "only")
	texts := map[string]string{"ca": id.Cert, "cert": id.Cert, "key": id.Key, "password-file": "s3cret"}
	for name, pipe := range map[string]func(text string) string{
		"substitution": func(text string) string {
			r, w, err := os.Pipe()
			testutil.Must(t, err)
			t.Cleanup(func() { r.Close() })
			fmt.Fprint(w, text)
			w.Close()
			return fmt.Sprint("/dev/fd/", r.Fd())
		},
		"named": func(text string) string {
			path := filepath.Join(t.TempDir(), "pipe")
			testutil.Must(t, syscall.Mkfifo(path, 0o600))
			go os.WriteFile(path, []byte(text), 0o600)
			return path
		},
	} {
		for backend, start := range securedServers {
			l := listenWithTLS(t, id)
			start(t, l)("s3cret")
			c := securedCLI(t, backend, l, func(flag string) string { return pipe(texts[flag]) })
			if out := c.want(0, "ready", "schema", "apply", "--replication=datacenter1=1"); strings.Contains(out, "previous") {
				t.Errorf("%s on %s: %s", name, backend, out)
			}
		}
	}
}

func TestDoctorNamesTheBrokerWithABadCertificate(t *testing.T) {
	t.Parallel()
	id := endpointtest.NewIdentity(t, "good")
	good, bad := listenWithTLS(t, id), listenWithTLS(t, endpointtest.NewIdentity(t, "other"))
	unused := []net.Listener{good, bad}
	fake, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.ListenFn(func(string, string) (net.Listener, error) {
		l := unused[0]
		unused = unused[1:]
		return l, nil
	}))
	testutil.Must(t, err)
	defer fake.Close()
	c := cli{T: t, flags: []string{"--kafka", good.Addr().String(), "--kafka-ca", endpointtest.File(t, id.Cert), "--kafka-cert", endpointtest.File(t, id.Cert+id.Key)}}
	c.want(console.ExitFailed, "broker 1: the server certificate of "+bad.Addr().String()+" is not trusted", "doctor")
}

func TestWatchOfANewNameOutlastsARefusal(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	old, next := endpointtest.NewIdentity(t, "old"), endpointtest.NewIdentity(t, "next")
	l := listenWithTLS(t, old)
	securedKafka(t, l)("s3cret")
	volume := secretVolume(t.TempDir())
	volume.publish(t, old, "s3cret")
	c := securedCLI(t, "kafka", l, volume.path)
	watch := c.start("--group=", "watch", "job")
	watch.await("TOKEN")
	l.restart(t, next)
	watch.await("certificate")
	volume.publish(t, next, "s3cret")
	c.hold("--group=", "--owner=holder")
	watch.await("holder")
}
