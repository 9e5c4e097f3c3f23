//go:build linux

package shard_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	deployReplicas = 4
	deployKeys     = 500
	deployRequests = 10_000 // the least number during the deploy
	// A request starts at every interval, so that a shard that waits does not hide its latency by slowing the load. The
	// limit keeps an overloaded machine from building a backlog that outlasts Timing.Drain.
	deployInterval    = 10 * time.Millisecond
	deployMaxInFlight = 200
)

// Four processes of examples/shards are replaced one by one under load. No client retries, and no request may fail, run
// twice or see an old value.
func TestRollingDeploy(t *testing.T) {
	cluster.FullOnly(t)
	binary := child.WorkTree.Build(t, ".", "./examples/shards")
	for _, backend := range []string{"cassandra", "kafka"} {
		t.Run(backend, func(t *testing.T) {
			counters := cluster.Cassandra{}.ForTest(t) // The counters are in Cassandra with either backend.
			counters.StartedOnly(t, "uses the example's keyspace")
			nodes := counters.Addresses()
			dropExampleCounters(t, nodes)
			command := []string{binary, "-backend", backend, "-cassandra", strings.Join(nodes, ",")}
			if backend == "kafka" {
				brokers := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t)
				brokers.StartedOnly(t, "uses the example's group")
				command = append(command, "-kafka", strings.Join(brokers.Addresses(), ","))
			}
			testRollingDeploy(t, command)
		})
	}
}

// dropExampleCounters removes the fence of an earlier run, because the two backends' tokens are not comparable.
func dropExampleCounters(t *testing.T, nodes []string) {
	config := gocql.NewCluster(nodes...)
	config.Timeout = time.Minute
	db, err := config.CreateSession()
	testutil.Must(t, err)
	defer db.Close()
	testutil.Must(t, db.Query("DROP TABLE IF EXISTS tenure_examples.counters").WithContext(t.Context()).Exec())
}

func testRollingDeploy(t *testing.T, command []string) {
	balancer := new(rotation)
	for i := range deployReplicas {
		balancer.add(startService(t, command, fmt.Sprint("old-", i), "127.0.0.1:0"))
	}
	for _, r := range replaceUnderLoad(t, command, balancer, deployMaxInFlight) {
		r.stop(t)
	}
}

// replaceUnderLoad replaces the processes one by one, checks all requests, and returns the new processes.
func replaceUnderLoad(t *testing.T, command []string, balancer *rotation, maxInFlight int) []*service {
	old := slices.Clone(balancer.replicas)
	load := startDeployLoad(t, balancer, maxInFlight)
	load.awaitOwners(t, old)
	time.Sleep(15 * time.Second) // New servers are slow.
	steady := time.Now()
	time.Sleep(10 * time.Second)

	began := time.Now()
	current := slices.Clone(old)
	for i, r := range old {
		if i%2 == 0 { // as in a Deployment: the new process starts first, with a new name
			current[i] = startService(t, command, fmt.Sprint("new-", i), "127.0.0.1:0")
			balancer.add(current[i])
			balancer.remove(r)
			r.stop(t)
		} else { // as in a StatefulSet: the old process stops first, and its name and address are reused
			balancer.remove(r)
			r.stop(t)
			current[i] = startService(t, command, r.name, r.address)
			balancer.add(current[i])
		}
		load.awaitOwners(t, current)
		step := time.Duration(i+1) * deployRequests / deployReplicas * deployInterval
		time.Sleep(time.Until(began.Add(step)))
	}
	testutil.Await(t, patience, func() error {
		if n := len(load.between(began, time.Now())); n < deployRequests {
			return fmt.Errorf("only %d requests", n)
		}
		return nil
	})
	load.stop()
	ended := time.Now()

	reportLatency(t, "in 10 s before the deploy", load.between(steady, began))
	reportLatency(t, fmt.Sprintf("in %.0f s of deploy", ended.Sub(began).Seconds()), load.between(began, ended))
	checkIncrements(t, load.between(time.Time{}, ended))
	return current
}

// service is one process of the example.
type service struct {
	*child.Process
	name    string
	address string
}

var serviceAddress = regexp.MustCompile(`http://(\S+)/counters/`)

// startService returns when the process accepts requests.
func startService(t *testing.T, command []string, name, listen string) *service {
	cmd := exec.CommandContext(t.Context(), command[0], slices.Concat(command[1:], []string{"-replica", name, "-listen", listen})...)
	r := &service{name: name}
	listening := make(chan string, 1)
	r.Process = child.Run(t, name, cmd, func(line []byte) {
		text := string(line)
		t.Logf("%s: %s", name, text)
		if match := serviceAddress.FindStringSubmatch(text); match != nil {
			listening <- match[1]
		}
		if strings.Contains(text, "shutdown failed") {
			t.Errorf("%s did not shut down cleanly", name)
		}
	})
	select {
	case r.address = <-listening:
	case <-r.Done():
		t.Fatalf("%s exited: %v", name, r.AwaitExit())
	case <-time.After(2 * time.Minute):
		t.Fatalf("%s does not listen", name)
	}
	return r
}

func (r *service) stop(t *testing.T) {
	began := time.Now()
	r.Signal(syscall.SIGTERM)
	if exit := r.AwaitExit(); !exit.Success() {
		t.Fatalf("%s exited: %v", r.name, exit)
	}
	t.Logf("%s: %s exited %v after SIGTERM", time.Now().Format(time.TimeOnly), r.name, time.Since(began).Round(time.Millisecond))
}

// rotation is a load balancer's list of replicas.
type rotation struct {
	mu       sync.Mutex
	replicas []*service
}

func (b *rotation) add(r *service) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replicas = append(b.replicas, r)
}

func (b *rotation) remove(r *service) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replicas = slices.DeleteFunc(b.replicas, func(other *service) bool { return other == r })
}

func (b *rotation) pick() *service {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.replicas[rand.N(len(b.replicas))]
}

// increment is one request and its result.
type increment struct {
	key          string
	via          string // the replica that received it
	began, ended time.Time
	value        int
	owner        string
	err          error
}

// deployLoad increments random counters through the replicas in rotation.
type deployLoad struct {
	client *http.Client
	stop   func() // returns when all requests have ended

	mu      sync.Mutex
	results []increment
}

func startDeployLoad(t *testing.T, balancer *rotation, maxInFlight int) *deployLoad {
	transport := &http.Transport{MaxIdleConnsPerHost: maxInFlight, IdleConnTimeout: 2 * time.Second}
	l := &deployLoad{client: &http.Client{Transport: transport, Timeout: time.Minute}}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	var running sync.WaitGroup
	l.stop = func() {
		cancel()
		running.Wait()
		transport.CloseIdleConnections()
	}
	t.Cleanup(l.stop)
	prefix := newName()
	inFlight := make(chan struct{}, maxInFlight)
	running.Go(func() {
		for range time.Tick(deployInterval) {
			if ctx.Err() != nil {
				return
			}
			inFlight <- struct{}{}
			running.Go(func() {
				l.record(balancer.pick(), fmt.Sprint(prefix, "-", rand.N(deployKeys)))
				<-inFlight
			})
		}
	})
	return l
}

func (l *deployLoad) record(via *service, key string) {
	result := increment{key: key, via: via.name, began: time.Now()}
	result.value, result.owner, result.err = l.post("http://" + via.address + "/counters/" + key)
	result.ended = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = append(l.results, result)
}

func (l *deployLoad) post(url string) (value int, owner string, err error) {
	response, err := l.client.Post(url, "", nil)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return 0, "", fmt.Errorf("%s, body %q, read error %v", response.Status, body, err)
	}
	_, err = fmt.Sscanf(string(body), "%d (%s on %s", &value, new(string), &owner)
	return value, strings.TrimSuffix(owner, ")"), err
}

// between returns the finished requests that began in an interval.
func (l *deployLoad) between(from, to time.Time) []increment {
	l.mu.Lock()
	defer l.mu.Unlock()
	var found []increment
	for _, r := range l.results {
		if !r.began.Before(from) && r.began.Before(to) {
			found = append(found, r)
		}
	}
	return found
}

// awaitOwners waits until each replica has run a new request, so that every process takes part in the moves.
func (l *deployLoad) awaitOwners(t *testing.T, replicas []*service) {
	from := time.Now()
	testutil.Await(t, patience, func() error {
		time.Sleep(200 * time.Millisecond)
		recent := l.between(from, time.Now())
		for _, r := range replicas {
			if !slices.ContainsFunc(recent, func(i increment) bool { return i.owner == r.name }) {
				return fmt.Errorf("%s runs no request", r.name)
			}
		}
		return nil
	})
}

func reportLatency(t *testing.T, phase string, results []increment) {
	if len(results) == 0 {
		t.Fatalf("no request %s", phase)
	}
	var latencies []time.Duration
	for _, r := range results {
		latencies = append(latencies, r.ended.Sub(r.began).Round(100*time.Microsecond))
	}
	slices.Sort(latencies)
	n := len(latencies)
	testutil.Figure(t, "%s: %d requests, p50 %v, p99 %v, longest %v", phase, n, latencies[n/2], latencies[n*99/100], latencies[n-1])
}

// checkIncrements requires that each key's values are exactly 1 to n, in real-time order. A request that ran twice leaves
// a gap, as can one that failed. One that saw an old state repeats a value or breaks the order.
func checkIncrements(t *testing.T, results []increment) {
	var failed, repeated, stale int
	count := func(counter *int, r increment, problem string) {
		*counter++
		if *counter <= 20 {
			t.Errorf("%s: %s through %s, after %v: %s", r.began.Format(time.StampMilli), r.key, r.via, r.ended.Sub(r.began), problem)
		}
	}
	byKey := map[string][]increment{}
	for _, r := range results {
		if r.err != nil {
			count(&failed, r, r.err.Error())
			continue
		}
		byKey[r.key] = append(byKey[r.key], r)
	}
	for _, history := range byKey {
		slices.SortFunc(history, func(a, b increment) int { return cmp.Compare(a.value, b.value) })
		var previous int
		var latestStart time.Time // among the requests with lower values
		for _, r := range history {
			switch {
			case r.value > previous+1:
				count(&repeated, r, fmt.Sprintf("value %d follows %d", r.value, previous))
			case r.value <= previous:
				count(&stale, r, fmt.Sprintf("value %d was acknowledged twice", r.value))
			case r.ended.Before(latestStart):
				count(&stale, r, fmt.Sprintf("a later request got a value below %d", r.value))
			}
			previous = r.value
			if r.began.After(latestStart) {
				latestStart = r.began
			}
		}
	}
	testutil.Figure(t, "%d failed, %d repeated and %d stale among %d requests", failed, repeated, stale, len(results))
}
