package cluster

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// exportUserServers sets the variables of the tenure command and of SQL and S3 clients to a listener, and fails the
// test if that listener gets a connection. It returns the names of the variables.
func exportUserServers(t *testing.T) (names []string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		conn, err := listener.Accept()
		if err == nil {
			t.Error("the user's server got a connection")
			conn.Close()
			listener.Close()
		}
	})
	t.Cleanup(func() {
		listener.Close()
		accepting.Wait()
	})
	address := listener.Addr().String()
	host, port, _ := net.SplitHostPort(address)
	for name, value := range map[string]string{
		"TENURE_CASSANDRA": address, "TENURE_CASSANDRA_USER": "app", "TENURE_CASSANDRA_PASSWORD": "secret",
		"TENURE_KAFKA": address, "TENURE_KAFKA_USER": "app", "TENURE_KAFKA_PASSWORD": "secret",
		"PGHOST": host, "PGPORT": port, "MYSQL_HOST": host, "MYSQL_TCP_PORT": port,
	} {
		t.Setenv(name, value)
		names = append(names, name)
	}
	t.Setenv("AWS_ENDPOINT_URL", "http://"+address)
	t.Setenv(cassandraVariables.addresses, "")
	t.Setenv(kafkaVariables.addresses, "")
	return names
}

func TestStartIgnoresTheServersOfTheCommand(t *testing.T) {
	exportUserServers(t)
	t.Setenv(serversVariable, "none") // makes Start fail at the point where it would start servers
	for name, start := range map[string]func(context.Context) (*Cluster, error){"Cassandra": Cassandra{}.Start, "Kafka": Kafka{}.Start} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := start(ctx)
		cancel()
		if err == nil || !strings.Contains(err.Error(), serversVariable) {
			t.Errorf("%s did not try to start its own servers: %v", name, err)
		}
	}
}

func TestClientVariablesAreUnset(t *testing.T) {
	names := exportUserServers(t)
	t.Setenv(kafkaVariables.addresses, "opted-in")
	unsetClientVariables()
	for _, name := range names {
		if _, set := os.LookupEnv(name); set {
			t.Errorf("%s is still set", name)
		}
	}
	if os.Getenv(kafkaVariables.addresses) != "opted-in" {
		t.Errorf("%s was unset", kafkaVariables.addresses)
	}
}

// TestSuitesIgnoreTheServersOfTheCommand runs tests of each kind that could find a server in the environment.
func TestSuitesIgnoreTheServersOfTheCommand(t *testing.T) {
	FullOnly(t)
	for name, args := range map[string]string{
		"benchmarks": "-C ../.. ./kafka -run ^$ -bench FencedWrite -benchtime 1x",
		"programs":   "-C ../.. ./cmd/... ./examples/...",
		"kafka":      "../kafka -run TestBadInput$",
		"cassandra":  "../cassandra -run TestConnectErrors$",
		"sql":        "../sqlfence -run TestContract$",
		"s3":         "../s3fence -run TestContract$",
	} {
		t.Run(name, func(t *testing.T) {
			exportUserServers(t)
			t.Setenv("TENURE_SIZE", "")
			cmd := exec.CommandContext(t.Context(), "go", strings.Fields("test "+args+" -count=1")...)
			out, err := cmd.CombinedOutput()
			if err != nil || strings.Contains(string(out), "no tests to run") {
				t.Errorf("go test %s: %v\n%s", args, err, out)
			}
		})
	}
}

func TestRunNameReachesChildProcesses(t *testing.T) {
	name := RunName("app")
	if id := os.Getenv(runVariable); len(id) != 10 || name != "app_"+id || name != RunName("app") {
		t.Errorf("RunName returned %q, and %s is %q", name, runVariable, id)
	}
}
