//go:build linux && etcd

package cli

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const etcdVariable = "TENURE_TEST_ETCD"

func init() { otherServices["etcd"] = lockOnEtcd }

func lockOnEtcd(ctx context.Context, r *replica) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv(etcdVariable), ",")})
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(ownership.Timing{}.WithDefaults().TTL.Seconds())))
	if err != nil {
		return err
	}
	defer session.Close()
	r.tell(replicaEvent{})
	if err := concurrency.NewMutex(session, r.Name).Lock(ctx); err != nil {
		return err
	}
	r.tell(replicaEvent{Resource: r.Name})
	<-ctx.Done()
	return nil
}

// recovery is what ends a killed replica's session.
type recovery string

const (
	byCommand recovery = "command"
	byRestart recovery = "restart"
	byTTL     recovery = "ttl"
)

// BenchmarkFailover measures the time from SIGKILL until all of a replica's work runs again, with the default TTL. Each iteration
// starts three new replicas of every service, so that no probation applies, and kills one of them. It reports medians, and prints ranges.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./cli -run '^$' -bench Failover -benchtime 20x -timeout 1h
func BenchmarkFailover(b *testing.B) {
	if os.Getenv(etcdVariable) == "" {
		b.Skip("left out: set " + etcdVariable + " to the endpoints of a three-member etcd cluster")
	}
	f := sharedFixture(b)
	measured := []service{{"cassandra", "lock"}, {"kafka", "lock"}, {"cassandra", "shards"}, {"kafka", "shards"}, {"kafka", "worker"}}
	seconds := map[string][]float64{}
	for b.Loop() {
		for _, how := range []recovery{byCommand, byRestart, byTTL} {
			services := measured
			if how == byTTL {
				services = append(slices.Clone(measured), service{"etcd", "lock"})
			}
			for name, took := range killOneOfEach(b, f, services, how) {
				seconds[name] = append(seconds[name], took.Seconds())
			}
		}
	}
	b.ReportMetric(0, "ns/op")
	for name, values := range seconds {
		slices.Sort(values)
		n := len(values)
		b.ReportMetric((values[(n-1)/2]+values[n/2])/2, name+"-s")
		fmt.Printf("%s: %.2f to %.2f s\n", name, values[0], values[n-1])
	}
}

// killOneOfEach kills one replica of each service, and returns the times by name. It waits for each takeover before the next kill,
// so that takeovers do not compete for the processor. With byTTL it kills all at once, because those takeovers mostly wait.
func killOneOfEach(b *testing.B, f *fixture, services []service, how recovery) map[string]time.Duration {
	fleets := make([]*fleet, len(services))
	for i, s := range services {
		fleets[i] = newFleet(b, f, s, 0)
		if how == byTTL {
			fleets[i].folder = ""
		}
		fleets[i].start("a", "b", "c")
		defer fleets[i].remove()
	}
	victims := make([]string, len(fleets))
	var settling sync.WaitGroup
	for i, l := range fleets {
		settling.Go(func() { victims[i] = l.awaitSettled() })
	}
	settling.Wait()
	sidecars := make([]*process, len(fleets))
	if how == byCommand {
		for i, l := range fleets {
			sidecars[i] = l.endSession(victims[i], "--follow")
			defer sidecars[i].Wait()
			defer sidecars[i].Process.Kill()
		}
		time.Sleep(time.Second) // They start.
	}
	if how == byTTL {
		time.Sleep(rand.N(5 * time.Second)) // The kills come at any time between two renewals.
	}
	crashes := make([]crash, len(fleets))
	took := map[string]time.Duration{}
	for i, l := range fleets {
		crashes[i] = l.kill(victims[i])
		if how == byRestart {
			l.start(victims[i])
			took[fmt.Sprint(l.service, "-startup")] = l.awaitStarted(crashes[i].at, victims[i])
		}
		if how != byTTL {
			l.awaitTakeover(crashes[i])
		}
	}
	for i, l := range fleets {
		took[fmt.Sprint(l.service, "-", how)] = l.awaitTakeover(crashes[i])
	}
	return took
}

// remove kills the replicas and deletes their topics.
func (l *fleet) remove() {
	l.stop()
	for _, replica := range l.replicas {
		replica.Kill()
	}
	topics, err := l.f.admin.ListTopics(l.t.Context())
	testutil.Must(l.t, err)
	ours := slices.DeleteFunc(topics.Names(), func(topic string) bool { return !strings.HasPrefix(topic, l.name) })
	_, err = l.f.admin.DeleteTopics(l.t.Context(), ours...)
	testutil.Must(l.t, err)
}
