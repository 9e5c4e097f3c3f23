package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	if supervisor.Main(); os.Args[0] == "tenure" {
		main()
	}
	endpointtest.UnsetVariables()
	os.Setenv("GORACE", "atexit_sleep_ms=0") // for child processes
	catchIgnoredSignals()
	startSignalHandling()
	os.Exit(m.Run())
}

// catchIgnoredSignals gives child processes the default handling of SIGINT and SIGHUP. A background job ignores the first and
// nohup ignores the second, and a child inherits an ignored signal but no handler.
func catchIgnoredSignals() {
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

// startSignalHandling starts the goroutines of os/signal. They never end, so a command in a bubble must not be the first to need them.
func startSignalHandling() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
}

type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *transcript) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *transcript) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func execute(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli{}.execute(ctx, args, stdin, stdout, stderr)
}

// cli runs the command in this process, with fixed flags.
type cli struct {
	*testing.T
	flags []string
	dial  endpoint.DialFunc // nil: TCP
}

func (c cli) execute(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp(&console.Console{Stdin: stdin, Stdout: stdout, Stderr: stderr}, c.dial)
	return a.execute(ctx, slices.Concat(c.flags, args))
}

func (c cli) want(status int, text string, args ...string) string {
	c.Helper()
	var out transcript
	if got := c.execute(c.Context(), args, strings.NewReader(""), &out, &out); got != status || !strings.Contains(out.String(), text) {
		c.Errorf("%q: status %d, want %d and %q in:\n%s", args, got, status, text, &out)
	}
	return out.String()
}

// wantTimeout is want for a command that waits until its --timeout. On a busy machine the time can end while the command is still
// connecting, so the timeout doubles until the command gets far enough. It is inserted after the first argument.
func (c cli) wantTimeout(status int, text string, args ...string) {
	c.Helper()
	with := func(timeout time.Duration) []string {
		return slices.Insert(slices.Clone(args), 1, "--timeout="+timeout.String())
	}
	timeout := time.Second
	for ; timeout < 16*time.Second; timeout *= 2 {
		var out transcript
		got := c.execute(c.Context(), with(timeout), strings.NewReader(""), &out, &out)
		if got == status && strings.Contains(out.String(), text) {
			return
		}
		if got == 0 {
			c.Fatalf("%q succeeded:\n%s", args, &out)
		}
	}
	c.want(status, text, with(timeout)...)
}

// onCassandra starts a fake that other processes can reach. A test that starts none uses onVirtualCassandra.
func onCassandra(t *testing.T, schema ...string) (cli, *cqlfake.Cluster, *gocql.Session) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0"})
	return setUpCassandra(t, fake, nil, schema)
}

// onVirtualCassandra starts a fake without sockets, for [testutil.Bubble].
func onVirtualCassandra(t *testing.T, schema ...string) (cli, *cqlfake.Cluster, *gocql.Session) {
	fake := cqlfake.Start(t, cqlfake.Options{})
	return setUpCassandra(t, fake, fake.DialContext, schema)
}

func setUpCassandra(t *testing.T, fake *cqlfake.Cluster, dial endpoint.DialFunc, schema []string) (cli, *cqlfake.Cluster, *gocql.Session) {
	c := cli{T: t, dial: dial, flags: []string{"--cassandra", fake.Addresses()[0], "--keyspace=app", "--allow-single-replica"}}
	c.want(1, "tenure schema apply", "list")
	c.want(0, "ready", append([]string{"schema", "apply", "--replication=datacenter1=1"}, schema...)...)
	db, err := cassandra.Connect(t.Context(), fake.ClusterConfig(), cassandra.Config{Keyspace: "app"})
	testutil.Must(t, err)
	t.Cleanup(db.Close)
	return c, fake, db
}

type fakeKafka struct {
	*kfake.Cluster
	dial endpoint.DialFunc // nil: TCP
}

// options returns the options that reach the fake, followed by more.
func (f fakeKafka) options(more ...kgo.Opt) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(f.ListenAddrs()...)}
	if f.dial != nil {
		opts = append(opts, kgo.Dialer(f.dial), kgo.DisableClientMetrics())
	}
	return append(opts, more...)
}

// onKafka starts a fake that other processes can reach. A test that starts none uses onVirtualKafka.
func onKafka(t *testing.T) (cli, fakeKafka) { return startKafka(t, nil, kfake.NumBrokers(1)) }

// onVirtualKafka starts a fake without sockets, for [testutil.Bubble].
func onVirtualKafka(t *testing.T) (cli, fakeKafka) {
	var network kfake.VirtualNetwork
	return startKafka(t, network.DialContext, kfake.Ports(9001), kfake.ListenFn(network.Listen))
}

func startKafka(t *testing.T, dial endpoint.DialFunc, opts ...kfake.Opt) (cli, fakeKafka) {
	fake, err := kfake.NewCluster(opts...)
	testutil.Must(t, err)
	t.Cleanup(fake.Close)
	c := cli{T: t, dial: dial, flags: []string{"--kafka", fake.ListenAddrs()[0], "--allow-single-replica"}}
	return c, fakeKafka{fake, dial}
}

func TestWithoutACluster(t *testing.T) {
	c := cli{T: t}
	c.want(0, "tenure version", "--version")
	c.want(0, "bash completion", "completion", "bash")
	c.want(0, "tenure_journal", "schema", "print", "--keyspace=app", "--journal")
	c.want(0, "--topic g-slots --partitions 8", "schema", "print", "--group=g", "--slots=8")
	for args, text := range map[string]string{
		"lst": "list", "list": "--cassandra or --kafka", "doctor": "--cassandra or --kafka", "holder": "RESOURCE", "status x": "shards, sink, journal, jobs",
		"run job true": "then --", "list --backend=x": "cassandra or kafka", "list --timeout=-1s": "negative", "schema print --group=a;b": "letters",
		"list --backend=cassandra": "--keyspace", "revoke --backend=kafka --force x": "two owners", "discard j x": "ENTRY",
		"move orders": "SET/NUMBER", "drain orders": "SET MEMBER", "status shards --routes": "name of a set",
		"lock job -- true": "tenure: run\n", "flock job true": "tenure: run\n", "exec job": "tenure: run\n",
	} {
		c.want(console.ExitUsage, text, strings.Fields(args)...)
	}
	t.Setenv("TENURE_TTL", "soon")
	c.want(console.ExitUsage, "TENURE_TTL", "list")
	c.want(0, "CREATE", "schema", "print", "--keyspace=app", "--ttl=5s")
}

// patience limits a wait for a condition.
const patience = 40 * time.Second
