//go:build linux && etcd

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/tenure-go/tenure/internal/testutil"
)

// BenchmarkBesideEtcd compares a contended lock with etcd's mutex: 16 clients hold it for 20 ms and ask again at once.
// Each iteration is one round on etcd and one on Tenure. It reports medians, and the worst spread of turns in a round.
// On Cassandra, a third round measures the floor; see floorLocker.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./locks -run '^$' -bench BenchmarkBesideEtcd/kafka -benchtime 5x
func BenchmarkBesideEtcd(b *testing.B) {
	needEtcd(b)
	for _, kind := range backends {
		b.Run(kind.name, func(b *testing.B) { compareWithEtcd(b, kind.start(b)) })
	}
}

func compareWithEtcd(b *testing.B, servers backend) {
	const turns = 8 * benchClients
	var ours, theirs []locker
	for i := range benchClients {
		own, stop, err := servers.open(b.Context(), fmt.Sprint("client-", i))
		testutil.Must(b, err)
		b.Cleanup(stop)
		ours = append(ours, lockerOf(own))
		theirs = append(theirs, etcdLocker(b))
	}
	for range 2 { // warm up
		playRound(b, theirs, turns, nil)
		playRound(b, ours, turns, nil)
	}

	var bare []locker
	if servers.Nodes != nil {
		bare = []locker{floorLocker(b, servers)}
	}
	var ourRounds, theirRounds, bareRounds []round
	for b.Loop() {
		theirRounds = append(theirRounds, playRound(b, theirs, turns, nil))
		ourRounds = append(ourRounds, playRound(b, ours, turns, nil))
		if bare != nil {
			bareRounds = append(bareRounds, playRound(b, bare, turns, nil))
		}
	}
	tenure := summarize(ourRounds)
	etcd := summarize(theirRounds)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(tenure.rate, "grants/s")
	b.ReportMetric(etcd.rate, "etcd-grants/s")
	b.ReportMetric(tenure.rate/etcd.rate, "grants/etcd")
	b.ReportMetric(float64(tenure.spread), "turn-spread")
	b.ReportMetric(float64(etcd.spread), "etcd-turn-spread")
	b.ReportMetric(tenure.handoverMS, "handover-ms")
	b.ReportMetric(etcd.handoverMS, "etcd-handover-ms")
	b.ReportMetric(tenure.handoverMS/etcd.handoverMS, "handover/etcd")
	if bare != nil {
		floor := summarize(bareRounds)
		b.ReportMetric(floor.rate, "floor-grants/s")
		b.ReportMetric(tenure.rate/floor.rate, "grants/floor")
		b.ReportMetric(floor.handoverMS, "floor-handover-ms")
	}
}

// BenchmarkNewNamesBesideEtcd locks new names, makes one fenced write under each and releases it, with 32 names in flight.
// The cases named plain make no write. Each iteration is one round on etcd and one on Tenure. It reports medians.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./locks -run '^$' -bench NewNamesBesideEtcd -benchtime 5x
func BenchmarkNewNamesBesideEtcd(b *testing.B) {
	needEtcd(b)
	b.Run("cassandra", func(b *testing.B) {
		fenced, journaled := cassandraCycles(b, nil)
		b.Run("fence", func(b *testing.B) { compareCycles(b, fenced, etcdCycle(b)) })
		b.Run("journal", func(b *testing.B) { compareCycles(b, journaled, etcdCycle(b)) })
	})
	b.Run("kafka", func(b *testing.B) { compareCycles(b, kafkaCycle(b), etcdCycle(b)) })
	for _, kind := range backends {
		b.Run("plain/"+kind.name, func(b *testing.B) {
			own, stop, err := kind.start(b).open(b.Context(), "client")
			testutil.Must(b, err)
			b.Cleanup(stop)
			compareCycles(b, plainCycle(lockerOf(own)), plainCycle(etcdLocker(b)))
		})
	}
}

// plainCycle makes no write.
func plainCycle(lock locker) cycle {
	return func(ctx context.Context, name string) error {
		unlock, err := lock(ctx, name)
		if err != nil {
			return err
		}
		return unlock(ctx)
	}
}

func compareCycles(b *testing.B, ours, theirs cycle) {
	const cycles = 20 * inFlight
	for range 2 { // warm up
		runCycles(b, theirs, cycles, inFlight)
		runCycles(b, ours, cycles, inFlight)
	}
	var ourRates, theirRates []float64
	for b.Loop() {
		theirRates = append(theirRates, runCycles(b, theirs, cycles, inFlight))
		ourRates = append(ourRates, runCycles(b, ours, cycles, inFlight))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(ourRates), "cycles/s")
	b.ReportMetric(median(theirRates), "etcd-cycles/s")
	b.ReportMetric(median(ourRates)/median(theirRates), "cycles/etcd")
}

// etcdCycle writes in a transaction that requires the mutex's key.
func etcdCycle(b *testing.B) cycle {
	session := etcdSession(b)
	return func(ctx context.Context, name string) error {
		mutex := concurrency.NewMutex(session, "locks/"+name)
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		res, err := session.Client().Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut("orders/"+name, "100")).Commit()
		if err == nil && !res.Succeeded {
			err = errors.New("etcd refused the write")
		}
		return errors.Join(err, mutex.Unlock(ctx))
	}
}

func needEtcd(b *testing.B) {
	if os.Getenv("TENURE_TEST_ETCD") == "" {
		b.Skip("left out: set TENURE_TEST_ETCD to the endpoints of a three-member etcd cluster")
	}
}

// etcdSession returns the session of a client with its own connections.
func etcdSession(b *testing.B) *concurrency.Session {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("TENURE_TEST_ETCD"), ",")})
	testutil.Must(b, err)
	b.Cleanup(func() { _ = client.Close() })
	session, err := concurrency.NewSession(client)
	testutil.Must(b, err)
	b.Cleanup(func() { _ = session.Close() })
	return session
}

func etcdLocker(b *testing.B) locker {
	session := etcdSession(b)
	return func(ctx context.Context, name string) (func(context.Context) error, error) {
		mutex := concurrency.NewMutex(session, name)
		return mutex.Unlock, mutex.Lock(ctx)
	}
}
