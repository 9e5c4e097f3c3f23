//go:build linux

package blame_test

import (
	"fmt"
	"net"
	"os"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// redisHost is used by no other test, so a free port stays free.
const redisHost = "127.0.38.1"

func freeRedisPort(t *testing.T) string {
	listener, err := net.Listen("tcp", redisHost+":0")
	testutil.Must(t, err)
	defer listener.Close()
	return fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
}

func startRedis(t *testing.T, folder, port string, settings ...string) (kill func()) {
	if _, err := osexec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is missing: apt-get install redis-server")
	}
	arguments := append([]string{"--dir", folder, "--bind", redisHost, "--port", port, "--protected-mode", "no"}, settings...)
	return child.Run(t, "Redis", osexec.Command("redis-server", arguments...), nil).Kill
}

func newRedisClient(t *testing.T, options redis.Options) *redis.Client {
	options.MaxRetries = -1
	client := redis.NewClient(&options)
	t.Cleanup(func() { client.Close() })
	return client
}

func TestRedis(t *testing.T) {
	ctx, folder, port := t.Context(), t.TempDir(), freeRedisPort(t)
	address := net.JoinHostPort(redisHost, port)
	kill := startRedis(t, folder, port, "--rdbcompression", "no")
	client := newRedisClient(t, redis.Options{Addr: address})
	write := func(c *redis.Client) func() error {
		return func() error { return c.Set(ctx, "key", "text", 0).Err() }
	}
	testutil.Await(t, patience, write(client))
	wantRecord(t, client.Get(ctx, "missing").Err())
	wantRecord(t, client.Incr(ctx, "key").Err())

	for text, setting := range map[string][3]string{
		"OOM":        {"maxmemory", "1", "0"},
		"NOREPLICAS": {"min-replicas-to-write", "1", "0"},
	} {
		testutil.Must(t, client.ConfigSet(ctx, setting[0], setting[1]).Err())
		wantOutage(t, text, write(client))
		testutil.Must(t, client.ConfigSet(ctx, setting[0], setting[2]).Err())
	}
	testutil.Must(t, client.Do(ctx, "REPLICAOF", redisHost, freeRedisPort(t)).Err())
	wantOutage(t, "READONLY", write(client))
	testutil.Must(t, client.Do(ctx, "REPLICAOF", "NO", "ONE").Err())

	small := newRedisClient(t, redis.Options{Addr: address, PoolSize: 1, PoolTimeout: 10 * time.Millisecond})
	held := small.Conn()
	testutil.Must(t, held.Ping(ctx).Err())
	wantOutage(t, "pool timeout", write(small))
	testutil.Must(t, small.Close())
	wantOutage(t, "client is closed", write(small))

	for i := range 2000 {
		testutil.Must(t, client.Set(ctx, fmt.Sprint(i), strings.Repeat("x", 1024), 0).Err())
	}
	testutil.Must(t, client.Save(ctx).Err())
	kill()
	wantOutage(t, "refused", write(client))
	wantOutage(t, "EOF", write(newRedisClient(t, redis.Options{Addr: proxy(t, address)})))
	startRedis(t, folder, port, "--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024")
	wantOutage(t, "LOADING", write(newRedisClient(t, redis.Options{Addr: address})))
}
