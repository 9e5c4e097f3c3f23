//go:build linux

// Package blame_test gets errors from real clients of stopped, starting, overloaded and proxied servers, and checks that no
// record is blamed for them.
package blame_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const patience = 2 * time.Minute

type silentLogger struct{}

func (silentLogger) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	_ = mysql.SetLogger(&mysql.NopLogger{})
	redis.SetLogger(silentLogger{})
	os.Exit(cluster.Run(m))
}

func errorOf[T any](_ T, err error) error { return err }

func causeOf(err error) blame.Cause { return blame.Classify(err, kgo.StringRecord("a good record")) }

// proxy forwards TCP connections. If the server is down, it closes a connection without a reset, as HAProxy and Envoy do.
func proxy(t *testing.T, server string) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { forward(t.Context(), client.(*net.TCPConn), server) })
		}
	})
	return listener.Addr().String()
}

func forward(ctx context.Context, client *net.TCPConn, address string) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	server, err := net.Dial("tcp", address)
	if err != nil {
		_ = client.CloseWrite()
		_, _ = io.Copy(io.Discard, client)
		return
	}
	var responses sync.WaitGroup
	responses.Go(func() {
		_, _ = io.Copy(client, server)
		_ = client.CloseWrite()
	})
	_, _ = io.Copy(server, client)
	server.Close()
	responses.Wait()
}
