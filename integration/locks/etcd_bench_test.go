//go:build linux && etcd

package locks_test

import (
	"context"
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
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./locks -run '^$' -bench BesideEtcd/kafka -benchtime 5x
func BenchmarkBesideEtcd(b *testing.B) {
	if os.Getenv("TENURE_TEST_ETCD") == "" {
		b.Skip("left out: set TENURE_TEST_ETCD to the endpoints of a three-member etcd cluster")
	}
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

	var ourRounds, theirRounds []round
	for b.Loop() {
		theirRounds = append(theirRounds, playRound(b, theirs, turns, nil))
		ourRounds = append(ourRounds, playRound(b, ours, turns, nil))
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
}

// etcdLocker returns a client with its own connections and session.
func etcdLocker(b *testing.B) locker {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("TENURE_TEST_ETCD"), ",")})
	testutil.Must(b, err)
	b.Cleanup(func() { _ = client.Close() })
	session, err := concurrency.NewSession(client)
	testutil.Must(b, err)
	b.Cleanup(func() { _ = session.Close() })
	return func(ctx context.Context, name string) (func(context.Context) error, error) {
		mutex := concurrency.NewMutex(session, name)
		return mutex.Unlock, mutex.Lock(ctx)
	}
}
