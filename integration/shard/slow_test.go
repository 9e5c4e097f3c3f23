//go:build linux

package shard_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/shard"
)

// slowMaxInFlight keeps the rate up while many requests wait for their shards.
const slowMaxInFlight = 2000

// slowService returns the command that starts a process of a new set.
func slowService(t *testing.T, s servers, set string, flags ...string) []string {
	binary := child.WorkTree.Build(t, "integration", "./shard/slowservice")
	nodes := strings.Join(cassandraServers(t).Nodes, ",") // The counters are in Cassandra with either backend.
	return append([]string{binary, "-keyspace", keyspace, "-set", set, "-cassandra", nodes, "-kafka", strings.Join(s.Brokers, ",")}, flags...)
}

// startBalanced returns when the processes run equal shares.
func startBalanced(t *testing.T, s servers, set string, command []string, replicas int) (*rotation, *shard.Router) {
	balancer := new(rotation)
	for i := range replicas {
		balancer.add(startService(t, command, fmt.Sprint("old-", i), "127.0.0.1:0"))
	}
	router, err := shard.NewRouter(t.Context(), s.backend(t, "", nil, new(counter)), set)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = router.Close(context.Background()) })
	for _, r := range balancer.replicas {
		awaitRunning(t, router, r, router.Size()/replicas)
	}
	return balancer, router
}

func awaitRunning(t *testing.T, router *shard.Router, on *service, want int) {
	testutil.Until(t, 2*patience, fmt.Sprint(on.name, " runs ", want, " shards"), func() bool {
		running := 0
		for _, status := range router.Statuses() {
			if status.State == shard.Running && status.Owner.Name == on.name {
				running++
			}
		}
		return running == want
	})
}

// A lost flush ends its process with status 1, and repeats the values of its counters.
func TestRollingDeployWithSlowCallbacks(t *testing.T) {
	cluster.FullOnly(t)
	onEach(t, func(t *testing.T, s servers) {
		set := newName()
		command := slowService(t, s, set)
		balancer, router := startBalanced(t, s, set, command, deployReplicas)
		unsubscribe := subscribeToAll(t, balancer, router.Size())
		current := replaceUnderLoad(t, command, balancer, slowMaxInFlight)
		testutil.Figure(t, "%d streams were opened", unsubscribe())
		for _, r := range current {
			r.stop(t)
		}
	})
}

// subscribeToAll keeps one stream open for each shard.
func subscribeToAll(t *testing.T, balancer *rotation, size int) (stop func() (opened int64)) {
	keys := map[int]string{}
	for i := 0; len(keys) < size; i++ {
		keys[shard.Of(fmt.Sprint(i), size)] = fmt.Sprint(i)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var subscribers sync.WaitGroup
	t.Cleanup(subscribers.Wait)
	var opened atomic.Int64
	for _, key := range keys {
		subscribers.Go(func() {
			for ctx.Err() == nil {
				opened.Add(1)
				if err := readStream(ctx, "http://"+balancer.pick().address+"/events/"+key); err != nil && ctx.Err() == nil {
					t.Errorf("the stream of key %s: %v", key, err)
					return
				}
			}
		})
	}
	return func() int64 {
		cancel()
		subscribers.Wait()
		return opened.Load()
	}
}

func readStream(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

func TestShardsLeaveAMemberThatIsCutOffFromCassandra(t *testing.T) {
	cluster.FullOnly(t)
	onEach(t, func(t *testing.T, s servers) {
		set := newName()
		balancer, router := startBalanced(t, s, set, slowService(t, s, set, "-size", "32", "-delay", "0", "-write-through"), 2)
		sick, healthy := balancer.replicas[0], balancer.replicas[1]
		load := startDeployLoad(t, balancer, slowMaxInFlight)
		load.awaitOwners(t, balancer.replicas)
		balancer.remove(sick)
		began := time.Now()
		sick.Signal(syscall.SIGUSR1)
		awaitRunning(t, router, healthy, router.Size())
		took := time.Since(began)
		testutil.Figure(t, "all shards ran on the other member after %.1f s", took.Seconds())
		if took > time.Minute {
			t.Error("want at most a minute")
		}
		load.stop()
	})
}
